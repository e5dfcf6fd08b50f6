package e2e

import (
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// TestMaintenance runs by hand, on a cloud that is up: NINES_E2E_UP=lab.
func TestMaintenance(t *testing.T) {
	cluster := useLab(t)
	things := smoked(t, cluster)
	t.Cleanup(func() { nines(t, 5*time.Minute, "-c", cluster, "smoke", "--clean") })
	t.Run("drain", func(t *testing.T) { drainedAndFilled(t, cluster, things) })
	t.Run("reboot", func(t *testing.T) { maintained(t, cluster, hosted(t, things), "node", "reboot") })
	t.Run("upgrade", func(t *testing.T) { upgraded(t, cluster, things) })
	t.Run("processor", func(t *testing.T) { namedProcessor(t, cluster, things) })
}

type moves struct{ Moved []struct{ To string } }

// only reports whether one instance moved, and there.
func (m moves) only(to string) bool { return len(m.Moved) == 1 && m.Moved[0].To == to }

// drainedAndFilled has the instance of a smoke test leave its compute and come back.
func drainedAndFilled(t *testing.T, cluster, things string) {
	vm := hosted(t, things)
	for _, step := range [][2]string{{"drain", otherCompute(vm.Host)}, {"undrain", vm.Host}} {
		pinged(t, vm, func() {
			if got := decode[moves](t, must(t, 10*time.Minute, "-c", cluster, "node", step[0], vm.Host, "--json")); !got.only(step[1]) {
				t.Errorf("%s %s: %+v", step[0], vm.Host, got)
			}
		})
	}
}

// upgraded has a compute take some of its packages for old ones, among them those whose scripts write configuration.
func upgraded(t *testing.T, cluster, things string) {
	vm := hosted(t, things)
	on(t, vm.Host, `v=$(dpkg-query -Wf '${Version}' nova-common); sed -i "s/$v/$v~old/g" /var/lib/dpkg/status`)
	if got := maintained(t, cluster, vm, "upgrade", "computes"); !slices.Contains(got, "nova-common") {
		t.Errorf("upgraded: %v", got)
	}
	if out := must(t, 5*time.Minute, "-c", cluster, "upgrade", "computes", vm.Host, "--yes"); !strings.Contains(out, "has the newest packages") {
		t.Errorf("once more: %s", out)
	}
	unchanged(t, cluster)
}

// maintained has a command reboot the compute of an instance, and returns the packages that it upgraded.
func maintained(t *testing.T, cluster string, vm server, command ...string) (packages []string) {
	const boot = "cat /proc/sys/kernel/random/boot_id"
	before := on(t, vm.Host, boot)
	pinged(t, vm, func() {
		got := decode[[]struct {
			Upgraded   []string
			Away, Back moves
		}](t, must(t, 15*time.Minute, append(command, vm.Host, "-c", cluster, "--yes", "--json")...))
		if len(got) != 1 || !got[0].Away.only(otherCompute(vm.Host)) || !got[0].Back.only(vm.Host) {
			t.Fatalf("%+v", got)
		}
		packages = got[0].Upgraded
	})
	if on(t, vm.Host, boot) == before {
		t.Errorf("%s has not booted", vm.Host)
	}
	healthy(t, cluster)
	return packages
}

// namedProcessor asks for a model that no compute has, and then for one that even an emulator has.
func namedProcessor(t *testing.T, cluster, things string) {
	back := edit(t, cluster, func(text string) string { return text + "instance_cpu: Abacus\n" })
	t.Cleanup(func() {
		back()
		must(t, 5*time.Minute, "-c", cluster, "apply", "--yes")
	})
	if r := nines(t, 5*time.Minute, "-c", cluster, "apply", "--yes"); r.code != 1 || !strings.Contains(r.stderr, "cannot have the processor Abacus") {
		t.Errorf("exit %d: %s", r.code, r.stderr)
	}
	vm := hosted(t, things)
	on(t, vm.Host, "! grep Abacus /etc/nova/nova.conf")
	edit(t, cluster, func(text string) string { return strings.Replace(text, "Abacus", "Nehalem", 1) })
	must(t, 5*time.Minute, "-c", cluster, "apply", "--yes")
	on(t, vm.Host, "until journalctl -u nova-compute -I | grep -q compute_fanout; do sleep 1; done") // while it starts it drops a reboot
	openstack(t, "server reboot --hard --wait "+vm.Name)
	goesOn(t, things)
	drainedAndFilled(t, cluster, things)
	on(t, vm.Host, "pgrep -f -- '-cpu [N]ehalem'")
}

var answerPattern = regexp.MustCompile(`(?m)^\[([\d.]+)\] \d+ bytes from`)

// pinged asks an instance five times a second while f runs. It is promised an answer in each second.
func pinged(t *testing.T, vm server, f func()) {
	t.Helper()
	ping := begin(t, "lab", "exec", "--name", labName, "--", "sh", "-c", `ping -c 1 -w 60 $0 >/dev/null; echo asking >&2; exec ping -D -n -i 0.2 -w 1000 $0`, floating(t, vm))
	ping.says(t, 2*time.Minute, "asking")
	began := time.Now()
	f()
	ended := time.Now()
	_ = ping.cmd.Process.Signal(os.Interrupt) // it may have ended by itself
	<-ping.ended
	last, longest := began, time.Duration(0)
	for _, m := range answerPattern.FindAllStringSubmatch(ping.stdout.String(), -1) {
		seconds, _ := strconv.ParseFloat(m[1], 64) // the pattern lets only numbers through
		at := time.UnixMilli(int64(seconds * 1000))
		last, longest = at, max(longest, at.Sub(last))
	}
	longest = max(longest, ended.Sub(last))
	t.Logf("done after %.0f s; at most %.2f s between two answers", ended.Sub(began).Seconds(), longest.Seconds())
	if longest > farTooLong*time.Second {
		t.Errorf("no answer for %s", longest)
	}
}
