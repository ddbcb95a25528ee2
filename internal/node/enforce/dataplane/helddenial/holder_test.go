package helddenial

import (
	"encoding/json"
	"math/rand/v2"
	"net/netip"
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
	advance := func(h *Holder, s *state.State, released bool) policy.Sides {
		return h.Sides(s, w, s.Policies.Set.Entries(s.View, w), func(Denial) bool { return released })
	}
	var h Holder
	out = stages{advance(&h, before, false), advance(&h, after, false), after.Policies.Set.Entries(after.View, w)}

	// A daemon may restart before the change reaches it, or afterwards.
	var stored []Denial
	if text, err := json.Marshal(h.Held()); err != nil || json.Unmarshal(text, &stored) != nil {
		t.Fatalf("%+v cannot be stored: %v", h.Held(), err)
	}
	var early, late Holder
	early.Resume(before, nil)
	late.Resume(after, stored)
	if !advance(&early, after, false).Equal(out[1]) || !advance(&late, after, false).Equal(out[1]) {
		t.Fatalf("%s: a restart turns %+v into %+v or %+v", w.ID, h.Held(), early.Held(), late.Held())
	}

	if got := advance(&h, after, true); !got.Equal(out[2]) || h.Holding() {
		t.Fatalf("%s: after the release, it still has %+v", w.ID, got)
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

// moving returns a client and a server on two nodes, and the states before and after the denial moves to the server.
func moving(t *testing.T) (ix *identity.Index, client *identity.Workload, before, after *state.State) {
	ix = identity.NewIndex("n1")
	for i, name := range []string{"web", "db"} {
		ix.Upsert(identity.Workload{
			ID: name, Namespace: "shop", Name: name, Node: []string{"n1", "n2"}[i], Local: i == 0, Source: identity.SourceGossip,
			Service: identity.Service{Namespace: "shop", Name: name}, Labels: identity.Labels{"app": name},
			Addrs: []netip.Addr{netip.AddrFrom4([4]byte{10, 0, byte(i), 2})},
		})
	}
	closed := func(app, direction string) *state.State {
		return enforcing(ix.View(), modeltest.Set(t, `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: p, namespace: shop},
  spec: {podSelector: {matchLabels: {app: `+app+`}}, policyTypes: [`+direction+`]}}`))
	}
	return ix, ix.View().Workload("web"), closed("web", "Egress"), closed("db", "Ingress")
}

func TestOnlyALaterReportReleases(t *testing.T) {
	ix, web, before, after := moving(t)
	current := state.Digest{}.Of(after.Policies.Set, after.View.Workload("db"))
	var h Holder
	for _, s := range []*state.State{before, after} {
		h.Sides(s, web, s.Policies.Set.Entries(s.View, web), func(Denial) bool { return false })
	}

	// The denial outlasts the identity of its peer, which is forgotten while its node is down.
	ix.Withdraw("db", identity.SourceGossip)
	after = after.At(ix.View())
	h.Sides(after, web, after.Policies.Set.Entries(after.View, web), func(Denial) bool { return false })
	if len(h.Held()) != 1 {
		t.Fatalf("it holds %+v, want one denial", h.Held())
	}

	has := func(r state.Rules) state.Report { return state.Report{Workloads: map[string]state.Rules{"shop/db": r}} }
	confirmed := has(state.Rules{Mode: policy.Enforce, Policies: current})
	for name, c := range map[string]struct {
		asked  time.Duration // after the denial began
		report state.Report
		want   bool
	}{
		"confirmed":          {time.Second, confirmed, true},
		"before the change":  {-time.Second, confirmed, false},
		"down for a day":     {24 * time.Hour, state.Report{Missing: "it is down"}, false},
		"starting":           {time.Second, state.Report{Starting: true}, false},
		"earlier policies":   {time.Second, has(state.Rules{Mode: policy.Enforce}), false},
		"earlier mode":       {time.Second, has(state.Rules{Mode: policy.Learn, Policies: current}), false},
		"failed":             {time.Second, has(state.Rules{Mode: policy.Enforce, Policies: current, Problem: "x"}), false},
		"about to change":    {time.Second, has(state.Rules{Mode: policy.Enforce, Policies: current, Superseded: true}), false},
		"the peer has ended": {time.Second, state.Report{}, true},
	} {
		d := h.Held()[0]
		survey := &Survey{d.since.Add(c.asked), map[string]state.Report{"n2": c.report}}
		if got := survey.Releases(after, d, state.Digest{}); got != c.want {
			t.Errorf("%s: released is %t, want %t", name, got, c.want)
		}
	}
}
