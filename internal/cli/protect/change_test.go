package protect

import (
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
)

func TestCaveatIsThatOfTheBatch(t *testing.T) {
	const denies = "the policies of shop/db still deny them"
	gain := func(caveat string) api.Effect {
		return api.Effect{Changes: []api.PermissionChange{{Service: "shop/web", Direction: "egress", Peer: "shop/db", Gains: "TCP/5432", DeniedByPeer: caveat}}}
	}
	for name, tt := range map[string]struct{ alone, together string }{
		"another step opens the other end":  {denies, ""},
		"another step closes the other end": {"", denies},
	} {
		together := gain(tt.together)
		b := rollout.Batch{Steps: []*rollout.Step{{Action: rollout.Update, Effect: gain(tt.alone)}, {Action: rollout.Update}}, Preview: api.Preview{Effect: &together}}
		if got := (&run{env: &cli.Env{}}).effectOf(b); len(got) != 1 || got[0].Caveat != tt.together {
			t.Errorf("%s: got %+v, want the caveat %q", name, got, tt.together)
		}
	}
}

func TestCaveatStaysWithItsPorts(t *testing.T) {
	e := api.Effect{Changes: []api.PermissionChange{
		{Service: "shop/web", Direction: "egress", Peer: "shop/db", Gains: "TCP/80"},
		{Service: "shop/web", Direction: "egress", Peer: "shop/db", Gains: "TCP/81", Temporary: true, DeniedByPeer: "db denies"},
	}}
	b := rollout.Batch{Steps: []*rollout.Step{{Action: rollout.Update, Effect: e}}, Preview: api.Preview{Effect: &e}}
	if got := (&run{env: &cli.Env{}}).effectOf(b); len(got) != 2 || got[0].Caveat != "" || got[1].Caveat == "" {
		t.Errorf("got %+v, want a caveat only for TCP/81", got)
	}
}

func TestMergedGainBlamesNoSinglePort(t *testing.T) {
	gain := func(ports, caveat string) api.Effect {
		return api.Effect{Changes: []api.PermissionChange{{Service: "shop/web", Direction: "egress", Peer: "shop/db", Gains: ports, DeniedByPeer: caveat}}}
	}
	together := gain("TCP/80,81", "db denies some")
	b := rollout.Batch{Preview: api.Preview{Effect: &together}, Steps: []*rollout.Step{
		{Action: rollout.Update, Effect: gain("TCP/80", "")}, {Action: rollout.Update, Effect: gain("TCP/81", "db denies")},
	}}
	const unsure = "the policies at the other end may still deny some of them"
	got := (&run{env: &cli.Env{}}).effectOf(b)
	if len(got) != 3 || got[0].Caveat != unsure || got[1].Caveat != unsure || got[2].Caveat != "db denies some" {
		t.Errorf("got %+v, want a denial only for the ports together", got)
	}
}
