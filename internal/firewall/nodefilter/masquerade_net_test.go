package nodefilter

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/sample"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/testseed"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// When plans are committed together, a packet always finds the clients that are allowed before and after, and no client that
// is denied before and after.
func TestNetPlans(t *testing.T) {
	const workloads = 4
	r := rand.New(rand.NewPCG(testseed.Get(t), 1))
	peers := sample.Crowd(ruleset.MinGroupSize)
	allowed := policy.ListOf(sample.Permit(sample.WebAndDNS, peers...)...)
	l := newMasqueradeLayout(masqueradeTable(MasqueradeTable))
	put := func(n int) *masqueradePlan {
		return l.put(fmt.Sprint(n), masqueraded(ingressSpec(n, allowed, policy.List{})))
	}
	clients := func() (out []*masqueradedClients) {
		for n := range workloads {
			out = append(out, l.workloads[fmt.Sprint(n)].clients)
		}
		return out
	}
	for n := range workloads {
		put(n)
	}
	model := newTableModel(l.table).commit(t, l.contents())
	kinds := [][]policy.Entry{nil, sample.WebAndDNS, sample.WebAndDNS[:1], sample.AllPorts}
	for range 40 {
		for range 2 {
			a := peers[r.IntN(4)]
			allowed = allowed.With(a, sample.Permit(kinds[r.IntN(len(kinds))], a)...)
		}
		before := clients()
		var plans []*masqueradePlan
		for _, n := range r.Perm(workloads)[r.IntN(workloads-1):] {
			plans = append(plans, put(n))
		}
		transactions := transactionsOf(netPlans(plans))
		if len(transactions) > 2 {
			t.Fatalf("%d transactions, want at most 2", len(transactions))
		}
		for _, changes := range transactions {
			previous := model
			model = model.commit(t, changes)
			for n, after := range clients() {
				wantBetween(t, before[n], after, previous, model)
				wantBetween(t, before[n], after, model, previous)
			}
		}
		for _, c := range clients() {
			wantClients(t, "result", c, model, model)
		}
	}
}

// wantBetween checks the elements that a packet finds if it sees the shared and the own sets in two states.
func wantBetween(t *testing.T, before, after *masqueradedClients, shared, own tableModel) {
	t.Helper()
	for set, s := range after.sets {
		got := lookedUp(shared, shared, own, after, set)
		was := elementsOf(before, set)
		is := elementsOf(after, set)
		for e := range was {
			if is[e] && !got[e] {
				t.Fatalf("set %s lacks %x", s.Name, e.Key)
			}
		}
		for e := range got {
			if !was[e] && !is[e] {
				t.Fatalf("set %s has %x", s.Name, e.Key)
			}
		}
	}
}

func TestNetPlansKeepOrderOfOtherChanges(t *testing.T) {
	peer := sample.Crowd(1)[0]
	ports := policy.ListOf(sample.Permit(sample.WebAndDNS, peer)...)
	for name, spec := range map[string]ruleset.Spec{
		"denial":  ingressSpec(0, policy.List{}, ports),
		"range":   ingressSpec(0, policy.ListOf(sample.Permit(sample.PortRanges, peer)...), policy.List{}),
		"address": ingressSpec(1, ports, policy.List{}),
	} {
		l := newMasqueradeLayout(masqueradeTable(MasqueradeTable))
		l.put("w", masqueraded(ingressSpec(0, policy.List{}, policy.List{})))
		first := l.put("w", masqueraded(ingressSpec(0, ports, policy.List{})))
		plans := []*masqueradePlan{first, l.put("w", masqueraded(spec))}
		if !slices.Equal(netPlans(plans), plans) {
			t.Errorf("%s: the plans were merged", name)
		}
	}
}
