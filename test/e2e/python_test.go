package e2e

import (
	_ "embed"
	"testing"
)

//go:embed testdata/broken_tls.py
var brokenTLS string

// breaksAlone runs Python in the environment of Keystone's unit.
func breaksAlone(t *testing.T) {
	const environment = `env $(systemctl show -P Environment keystone)`
	if got := on(t, "ctl1", environment+" python3 -B -c '"+brokenTLS+"' | xargs"); got != "BrokenPipeError TimeoutError\n" {
		t.Errorf("the broken connection, then the whole one: %s", got)
	}
}
