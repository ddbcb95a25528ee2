package nodefilter

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/sample"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// tableModel is the contents of a masquerade table: the elements of each set, with their chains in a verdict map.
// Transactions return a new model.
type tableModel map[string]map[nft.Element]string

func newTableModel(t *nft.Table) tableModel {
	m := tableModel{}
	for _, s := range t.Sets {
		m[s.Name] = map[nft.Element]string{}
	}
	return m
}

// commit fails the test for a change that is redundant, or that the kernel would refuse.
func (m tableModel) commit(t *testing.T, changes []nft.Change) tableModel {
	t.Helper()
	out := maps.Clone(m)
	for _, c := range changes {
		switch c.Op {
		case nft.AddSet:
			out[c.Name] = map[nft.Element]string{}
		case nft.DeleteSet:
			delete(out, c.Name)
		case nft.AddElements, nft.DeleteElements:
			set := maps.Clone(out[c.Name])
			for _, e := range c.Elements {
				if _, has := set[e]; set == nil || has == (c.Op == nft.AddElements) {
					t.Fatalf("%v: element %s is present: %v", c, c.Set.Key.Text(e), has)
				}
				if set[e] = ""; c.Op == nft.DeleteElements {
					delete(set, e)
				} else if c.Set.Verdicts {
					set[e] = c.Chain.Name
				}
			}
			out[c.Name] = set
		}
	}
	return out
}

// lookedUp returns the elements that a packet to a workload can match in one set. The packet sees the verdict map, the
// shared set and the workload's own set in three different states of the table.
func lookedUp(dispatch, class, own tableModel, c *masqueradedClients, set int) map[nft.Element]bool {
	out, name, addr := map[nft.Element]bool{}, c.sets[set].Name, c.addrsFor(set)[0]
	chain := dispatch[classMap+ruleset.Family{V6: len(addr) > 4}.Digit()][nft.Element{Key: addr}]
	prefix, _, _ := strings.Cut(chain, "client")
	for _, e := range c.rekeyed(set, slices.Collect(maps.Keys(class[prefix+sharedPrefix+name]))...) {
		out[e] = true
	}
	for e := range own[prefix+name] {
		if strings.HasPrefix(e.Key, addr) {
			out[e] = true
		}
	}
	return out
}

func elementsOf(c *masqueradedClients, set int) map[nft.Element]bool {
	out := map[nft.Element]bool{}
	for _, e := range c.all(set) {
		out[e] = true
	}
	return out
}

// ingressSpec returns the spec of the nth workload.
func ingressSpec(n int, allowed, denied policy.List) ruleset.Spec {
	addrs := []netip.Addr{netip.AddrFrom4([4]byte{10, 77, 1, byte(n)}), netip.AddrFrom16([16]byte{0: 0xfd, 1: 0x77, 14: 1, 15: byte(n)})}
	return ruleset.Spec{Mode: policy.Enforce, Interfaces: []ruleset.Interface{{Name: "eth0", Addrs: addrs}},
		Sides: policy.Sides{Ingress: policy.Side{Isolated: true, Entries: allowed, Denied: denied}}}
}

// randomIngress returns a generator of updates. Each workload follows one of a few changing policies, with a delay and
// with its own differences. The generator returns false for a workload that is removed.
func randomIngress(r *rand.Rand, workloads int) func() (int, ruleset.Spec, bool) {
	peers := sample.Crowd(ruleset.MinGroupSize + 8)
	kinds := [][]policy.Entry{nil, sample.WebAndDNS[:1], sample.AllPorts, sample.PortRanges}
	mutate := func(l policy.List) policy.List {
		a := peers[r.IntN(16)]
		return l.With(a, sample.Permit(kinds[r.IntN(len(kinds))], a)...)
	}
	large := policy.ListOf(sample.Permit(sample.WebAndDNS[:1], peers[:ruleset.MinGroupSize+16]...)...)
	policies := [][2]policy.List{{large}, {policy.ListOf(sample.Permit(sample.PortRanges, peers...)...)}, {1: large}, {}}
	follows := make([]int, workloads)
	return func() (int, ruleset.Spec, bool) {
		n := r.IntN(workloads)
		if r.IntN(6) == 0 {
			follows[n] = r.IntN(len(policies))
		}
		p := &policies[follows[n]]
		if i := r.IntN(6); i < len(p) {
			p[i] = mutate(p[i])
		}
		allowed := p[0]
		if r.IntN(4) == 0 {
			allowed = mutate(allowed)
		}
		return n, ingressSpec(n, allowed, p[1]), r.IntN(12) > 0
	}
}

func wantClients(t *testing.T, when string, c *masqueradedClients, old, now tableModel) {
	t.Helper()
	for set, s := range c.sets {
		want := elementsOf(c, set)
		for _, states := range [][3]tableModel{{old, old, now}, {old, now, old}, {now, now, now}} {
			if got := lookedUp(states[0], states[1], states[2], c, set); !maps.Equal(got, want) {
				t.Fatalf("%s: set %s has %d elements for %x, want %d", when, s.Name, len(got), c.addrs[0][0], len(want))
			}
		}
	}
}

func TestMasqueradeSharesClients(t *testing.T) {
	const workloads = 10
	peers := sample.Crowd(ruleset.MinGroupSize)
	shared, other := policy.ListOf(sample.Permit(sample.WebAndDNS, peers...)...), policy.ListOf(sample.Permit(sample.AllPorts, peers...)...)
	l := newMasqueradeLayout(masqueradeTable(MasqueradeTable))
	for _, step := range []struct {
		name    string
		allowed func(n int) policy.List
		want    int
	}{
		{"one policy", func(int) policy.List { return shared }, len(peers)},
		{"a peer is removed", func(int) policy.List { return shared.With(peers[0]) }, len(peers) - 1},
		{"each lacks one peer", func(n int) policy.List { return shared.With(peers[n]) }, len(peers) + workloads*(workloads-2)},
		{"two policies", func(n int) policy.List { return []policy.List{shared, other}[n%2] }, 2 * len(peers)},
		{"one policy again", func(int) policy.List { return other }, len(peers)},
		{"no peers", func(int) policy.List { return policy.List{} }, 0},
	} {
		for n := range workloads {
			l.put(fmt.Sprint(n), masqueraded(ingressSpec(n, step.allowed(n), policy.List{})))
		}
		got := 0
		for _, c := range l.contents() {
			if c.Set != nil && !c.Set.Verdicts && c.Set.Key[0] != nft.InetProto && !slices.Contains(l.properties, c.Set) {
				got += len(c.Elements)
			}
		}
		if got != step.want {
			t.Errorf("%s: %d elements for clients, want %d", step.name, got, step.want)
		}
	}
}

func TestMasqueradeClassGainsGroups(t *testing.T) {
	l := newMasqueradeLayout(masqueradeTable(MasqueradeTable))
	for n := ruleset.MinGroupSize / 8; n <= 2*ruleset.MinGroupSize; n += 4 {
		l.put("growing", masqueraded(ingressSpec(1, policy.ListOf(sample.Permit(sample.PortRanges, sample.Crowd(n)...)...), policy.List{})))
	}
	if len(l.classes) != 1 || len(l.classes[0].groups) != len(ruleset.Families) {
		t.Errorf("%d classes, of which the first has the groups %q", len(l.classes), l.classes[0].groups)
	}
}
