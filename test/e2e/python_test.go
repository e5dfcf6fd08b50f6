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

//go:embed testdata/in_flight.py
var inFlight string

// answersBeforeItStops wants Keystone's own refusal of an empty login, and no connection that is cut.
func answersBeforeItStops(t *testing.T, cluster string) {
	if got := on(t, "ctl1", "python3 -c '"+inFlight+"'"); got != "400\n" {
		t.Errorf("status %s", got)
	}
	healthy(t, cluster)
}
