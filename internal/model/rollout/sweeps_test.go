package rollout

import (
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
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
