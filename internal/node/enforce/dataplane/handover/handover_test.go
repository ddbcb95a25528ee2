package handover

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/model/modeltest"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/testseed"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func enforcing(view *identity.View, set *policy.Set) *state.State {
	return &state.State{View: view, Policies: &state.Policies{Set: set}, Modes: state.NewModes(state.Config{Default: policy.Enforce}, nil)}
}

// stages are the sides of one workload before, during and after a change.
type stages [3]policy.Sides

func stagesOf(t *testing.T, before, after *state.State, w *identity.Workload) (out stages) {
	now := time.Now()
	advance := func(h *Holder, s *state.State, at time.Time, confirmed bool) policy.Sides {
		return h.Sides(s, w, s.Policies.Set.Entries(s.View, w), at, func(*identity.Workload) bool { return confirmed })
	}
	out[2] = after.Policies.Set.Entries(after.View, w)

	for confirmed, later := range map[bool]time.Time{true: now, false: now.Add(Wait)} {
		var h Holder
		out[0], out[1] = advance(&h, before, now, false), advance(&h, after, now, false)
		if got := advance(&h, after, later, confirmed); !got.Equal(out[2]) || h.Holding() {
			t.Fatalf("%s: with confirmed=%t, it still has %+v", w.ID, confirmed, got)
		}
	}
	return out
}

// Under random changes, a call keeps its verdict whichever end is ahead, and no new permission waits.
func TestEitherEndMayBeAhead(t *testing.T) {
	r := rand.New(rand.NewPCG(testseed.Get(t), 1))
	ix := identity.NewIndex("n1")
	for _, service := range modeltest.Services {
		ix.Upsert(modeltest.Workload(service))
	}
	view := ix.View()

	moved := 0
	for range 200 {
		was, is := modeltest.Policies(r, time.Now()), modeltest.Policies(r, time.Now())
		before, after := enforcing(view, modeltest.Set(t, was...)), enforcing(view, modeltest.Set(t, is...))
		all := map[*identity.Workload]stages{}
		for _, w := range view.Workloads {
			all[w] = stagesOf(t, before, after, w)
		}

		for client, out := range all {
			for server, in := range all {
				protocol, port := []identity.Protocol{identity.TCP, identity.UDP}[r.IntN(2)], []uint16{53, 80, 443, 5432, 8080}[r.IntN(5)]
				allows := func(s policy.Side, peer *identity.Workload) bool {
					return ruleset.NewSidePermissions(s).Allows(ruleset.Access{Peer: peer.Addrs[0], Proto: protocol, Port: port})
				}
				passes := func(i, j int) bool {
					return client == server || allows(out[i].Egress, server) && allows(in[j].Ingress, client)
				}

				same := passes(0, 0) == passes(2, 2)
				if passes(1, 1) != passes(2, 2) || same && (passes(0, 1) != passes(0, 0) || passes(1, 0) != passes(0, 0)) {
					t.Fatalf("%s to %s on %s/%d has a third state between\n%s\nand\n%s", client.ID, server.ID, protocol, port, was, is)
				}
				if same && !passes(0, 0) && (passes(0, 2) || passes(2, 0)) {
					moved++
				}
			}
		}
	}
	if moved == 0 {
		t.Error("no change moved a denial")
	}
}
