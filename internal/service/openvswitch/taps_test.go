package openvswitch

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// tapsScenario is what goes on in a network of its own: interfaces that are there before the script starts, that come later, that are set down
// behind libvirt's back, and that are deleted.
const tapsScenario = `set -eu
await() { # INTERFACE PATTERN-OF-ITS-FLAGS
	for i in $(seq 100); do
		case $(ip -oneline link show "$1") in $2) return 0 ;; esac
		sleep 0.05
	done
	ip link show
	echo "$1 is not $2"
	return 1
}
up='*[<,]UP[,>]*'
ip link add tap01234567-89 type veth peer name a
"$1" &
script=$!
# Its parts are processes of their own, and end with this network.
await tap01234567-89 "$up"
ip link add tapfedcba98-76 type veth peer name b
await tapfedcba98-76 "$up"
for i in 1 2 3; do
	ip link set tapfedcba98-76 down
	await tapfedcba98-76 "$up"
done
ip link add tap0 type veth peer name c # nobody's instance
ip link set tap0 up
ip link set tap0 down
ip link delete tap01234567-89
ip link set tapfedcba98-76 down
await tapfedcba98-76 "$up" # what came before it was seen by then
case $(ip -oneline link show tap0) in $up) echo "tap0 was set up"; exit 1 ;; esac
ip link delete tap0
ip link set tapfedcba98-76 down
await tapfedcba98-76 "$up"
kill $script
`

func TestInstancesInterfacesAreLookedAfter(t *testing.T) {
	const letGo = `ovs-appctl .* dpctl/del-if netdev@ovs-netdev tap01234567-89\n`
	for name, tc := range map[string]struct{ exit, asked string }{
		"userspace forwards":  {"0", letGo + `ovs-vsctl .* set interface tap01234567-89 other_config:nines-deleted=\d+\n`},
		"the kernel forwards": {"2", letGo},
	} {
		t.Run(name, func(t *testing.T) {
			if asked := playTaps(t, tc.exit); !regexp.MustCompile(`^` + tc.asked + `$`).MatchString(asked) {
				t.Errorf("the switch was asked:\n%s", asked)
			}
		})
	}
}

// playTaps runs the scenario with tools of the switch that end as they are told, and returns what they were asked.
func playTaps(t *testing.T, exit string) string {
	t.Helper()
	var script strings.Builder
	if err := templates.ExecuteTemplate(&script, "nines-switch-taps.tmpl", nil); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	tool := fmt.Sprintf("#!/bin/sh\necho \"${0##*/} $*\" >>%s/asked\nexit %s\n", dir, exit)
	for name, text := range map[string]string{"nines-switch-taps": script.String(), "ovs-appctl": tool, "ovs-vsctl": tool} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	alone := []string{"--net", "--pid", "--fork", "--kill-child"}
	if os.Geteuid() != 0 { // root of a user namespace may do the same there
		alone = append(alone, "--user", "--map-root-user")
	}
	c := exec.Command("unshare", append(alone, "--", "sh", "-c", tapsScenario, "sh", "nines-switch-taps")...)
	c.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH")+":/usr/sbin:/sbin")
	if out, err := c.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	asked, err := os.ReadFile(filepath.Join(dir, "asked"))
	if err != nil {
		t.Fatal(err)
	}
	return string(asked)
}
