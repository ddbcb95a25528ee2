package rollout

import (
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
)

func TestOnlyCallsOfATrialAreAllowedTogether(t *testing.T) {
	for _, tt := range []struct {
		name, client string
		waiver       flow.Waiver
		denied       uint64
		passed, kept bool
	}{
		{"a call of the trial", "shop/migrate", flow.ByTemporaryRule, 0, true, true},
		{"blocked as well", "shop/migrate", flow.ByTemporaryRule, 1, false, false},
		{"from outside during the trial", "198.51.100.66", flow.ByTemporaryRule, 0, true, false},
		{"under the emergency switch", "shop/web", flow.BySwitch, 0, true, false},
		{"under the switch, and blocked since", "198.51.100.66", flow.BySwitch, 3, false, false},
		{"before its rules were active", "shop/web", flow.ByMissingRules, 0, true, false},
	} {
		edge := api.Edge{Client: tt.client, Server: "shop/db", Protocol: "TCP", Port: 5432, Count: 1, Denied: tt.denied}
		held := api.HeldEdge{Edge: edge, State: StateHeld, Waiver: string(tt.waiver), DeniedBy: []string{"shop/db"}}
		f := &Facts{Review: api.Review{Held: []api.HeldEdge{held}}}

		list, _ := f.denials(&Options{Selects: func(string) bool { return true }})
		if d := list[0]; d.Passed != tt.passed || d.KeptByTrial() != tt.kept {
			t.Errorf("%s: got passed %t and kept %t, want %t and %t", tt.name, d.Passed, d.KeptByTrial(), tt.passed, tt.kept)
		}
	}
}

func TestCallPassesInATrialAfterItWasBlocked(t *testing.T) {
	edge := api.Edge{Client: "shop/migrate", Server: "shop/db", Protocol: "TCP", Port: 5432, Count: 2, Denied: 7}
	held := api.HeldEdge{Edge: edge, State: StateHeld, Waiver: string(flow.ByTemporaryRule), DeniedBy: []string{"shop/db"}}
	until := time.Now().Add(time.Hour)
	f := &Facts{Review: api.Review{Held: []api.HeldEdge{held}}, Trials: []api.Policy{{Trial: "shop/migrate", Expires: &until}}}

	list, _ := f.denials(&Options{Selects: func(string) bool { return true }})
	if times, _ := list[0].Times(); !list[0].Passed || times != edge.Count {
		t.Errorf("got passed %t, %d times; want that it passed %d times", list[0].Passed, times, edge.Count)
	}
}

func TestBlockedCallCountsItsPassesApart(t *testing.T) {
	d := Denial{HeldEdge: api.HeldEdge{Edge: api.Edge{Count: 58, Denied: 3}}}
	if blocked, passed := d.Times(); blocked != 3 || passed != 58 {
		t.Errorf("got %d blocked and %d passed, want 3 and 58", blocked, passed)
	}
}
