package rollout

import (
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

func TestSweepHidesOnlyItsOwnDenials(t *testing.T) {
	at := time.Now()
	f := Facts{sweeps: []alert.Alert{{ID: "abc", Client: alert.Party{Service: "shop/db"}, First: at, Last: at, Details: &alert.Details{}}}}
	for _, tt := range []struct {
		client, server string
		after          time.Duration
		want           string
	}{
		{"shop/db", "bank/api", 0, "abc"},
		{"shop/db", "bank/api", -time.Minute, ""},
		{"shop/db", "bank/api", time.Minute, ""},
		{"shop/db", "pay.example", 0, ""},
		{"shop/web", "bank/api", 0, ""},
	} {
		e := api.Edge{Client: tt.client, Server: tt.server, First: at.Add(tt.after)}
		if got := f.sweepOf(api.HeldEdge{Edge: e}); got != tt.want {
			t.Errorf("%s → %s after %s: got %q, want %q", tt.client, tt.server, tt.after, got, tt.want)
		}
	}
}

func TestAttackIncludesNoLaterCallAndNoOutage(t *testing.T) {
	at, client := time.Now(), alert.Party{Service: "shop/web"}
	scan := alert.Alert{ID: "abc", Severity: alert.High, Technique: "T1046", Client: client, First: at, Last: at.Add(time.Hour),
		Details: &alert.Details{Acked: at.Add(time.Minute)}}
	outage := alert.Alert{Client: client, Details: &alert.Details{Edges: []alert.Edge{{Server: "shop/db", Protocol: identity.TCP, Port: 7001}}}}
	f := Facts{sweeps: []alert.Alert{scan}, attacks: []alert.Alert{scan}, outages: []alert.Alert{outage}}
	for _, tt := range []struct {
		port  uint16
		after time.Duration
		want  string
	}{{7000, 0, "abc"}, {7000, 2 * time.Minute, ""}, {7001, 0, ""}} {
		e := api.Edge{Client: "shop/web", Server: "shop/db", Protocol: "TCP", Port: tt.port, First: at.Add(tt.after)}
		if sweep, attack := f.sweepOf(api.HeldEdge{Edge: e}), f.attackOf(e); sweep != tt.want || attack != tt.want {
			t.Errorf("port %d after %s: got %q and %q, want %q", tt.port, tt.after, sweep, attack, tt.want)
		}
	}
}

func TestSweepIsCutOffOnlyIfItsAlertSaysSo(t *testing.T) {
	f := Facts{sweeps: []alert.Alert{
		{ID: "runs", Details: &alert.Details{Commands: []string{"bulkhead quarantine runs"}}},
		{ID: "ended", Details: &alert.Details{}},
	}}
	for id, want := range map[string]bool{"runs": true, "ended": false} {
		if got := f.CanCutOff(id); got != want {
			t.Errorf("%s: got %t, want %t", id, got, want)
		}
	}
}
