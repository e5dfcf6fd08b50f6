package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// shares is how many runs the long parts of a lab that every run has are spread over.
const shares = 3

// longest are the parts of which each takes the place of a share: together they take longer than anybody waits for a test.
var longest = []string{turnMembers, turnEvacuation, turnCloudMembers}

const (
	turnMembers      = "the core's controllers that come and go"
	turnEvacuation   = "instances of dead computes"
	turnCloudMembers = "the cloud's machines that come and go"
)

// allEnv has a run take all long parts: make test-all.
const allEnv = "NINES_E2E_ALL"

// turn is which of them this run takes. It follows from the commit, so that a run repeated is the same run.
var turn = sync.OnceValues(func() (n int, why string) {
	if os.Getenv(allEnv) != "" {
		return -1, "all of the long parts"
	}
	commit, err := exec.Command("git", "rev-parse", "HEAD").Output()
	if err != nil || len(commit) < 8 {
		return 0, "the first share of the long parts, as there is no commit to choose by ('make test-all' runs all)"
	}
	name := strings.TrimSpace(string(commit))[:8]
	hash, err := strconv.ParseUint(name, 16, 32)
	if err != nil {
		return 0, "the first share of the long parts: " + err.Error()
	}
	turns := shares + len(longest)
	n = int(hash % uint64(turns))
	what := fmt.Sprintf("share %d of %d of the long parts", n+1, shares)
	if n >= shares {
		what = "of the long parts " + longest[n-shares]
	}
	return n, fmt.Sprintf("%s: turn %d of %d, by commit %s ('make test-all' runs all)", what, n+1, turns, name)
})

// longParts counts the long parts of a test, which take turns.
type longParts int

// part is the next one, which this run takes or leaves to others.
func (l *longParts) part(t *testing.T, cluster, name string, f func(t *testing.T)) {
	t.Helper()
	if n, _ := turn(); n < 0 || int(*l)%shares == n {
		part(t, cluster, name, f)
	}
	*l++
}

// hasTurn reports whether this run takes that one of the longest parts.
func hasTurn(which string) bool {
	n, _ := turn()
	return n < 0 || n == shares+slices.Index(longest, which)
}
