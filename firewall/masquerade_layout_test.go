package firewall

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/testseed"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// tableModel is the contents of a masquerade table: the elements of each set, with their chains in a verdict map.
// Transactions return a new model.
type tableModel map[string]map[Element]string

func newTableModel(t *Table) tableModel {
	m := tableModel{}
	for _, s := range t.Sets {
		m[s.Name] = map[Element]string{}
	}
	return m
}

// commit fails the test for a change that is redundant, or that the kernel would refuse.
func (m tableModel) commit(t *testing.T, changes []Change) tableModel {
	t.Helper()
	out := maps.Clone(m)
	for _, c := range changes {
		switch c.Op {
		case AddSet:
			out[c.Name] = map[Element]string{}
		case DeleteSet:
			delete(out, c.Name)
		case AddElements, DeleteElements:
			set := maps.Clone(out[c.Name])
			for _, e := range c.Elements {
				if _, has := set[e]; set == nil || has == (c.Op == AddElements) {
					t.Fatalf("%v: element %s is present: %v", c, c.Set.Key.Text(e), has)
				}
				if set[e] = ""; c.Op == DeleteElements {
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

// lookedUp returns what a packet to a workload finds in one set, if it reads the verdict map, the shared set and the
// workload's own elements from three states of the table.
func lookedUp(dispatch, class, own tableModel, c *masqueradedClients, set int) map[Element]bool {
	out, name, addr := map[Element]bool{}, c.sets[set].Name, c.addrsFor(set)[0]
	chain := dispatch[classMap+ruleFamily{v6: len(addr) > 4}.digit()][Element{Key: addr}]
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

func elementsOf(c *masqueradedClients, set int) map[Element]bool {
	out := map[Element]bool{}
	for _, e := range c.all(set) {
		out[e] = true
	}
	return out
}

// ingressSpec is the specification of the nth workload.
func ingressSpec(n int, allowed, denied policy.List) Spec {
	addrs := []netip.Addr{netip.AddrFrom4([4]byte{10, 77, 1, byte(n)}), netip.AddrFrom16([16]byte{0: 0xfd, 1: 0x77, 14: 1, 15: byte(n)})}
	return Spec{Mode: policy.Enforce, Interfaces: []Interface{{Name: "eth0", Addrs: addrs}},
		Sides: policy.Sides{Ingress: policy.Side{Isolated: true, Entries: allowed, Denied: denied}}}
}

// randomIngress returns a generator of updates: workloads follow one of a few changing policies, late and with
// differences of their own. It returns false for a workload that ends.
func randomIngress(r *rand.Rand, workloads int) func() (int, Spec, bool) {
	peers := crowd(minGroupSize + 8)
	kinds := [][]policy.Entry{nil, webAndDNS[:1], allPorts, portRanges}
	mutate := func(l policy.List) policy.List {
		a := peers[r.IntN(16)]
		return l.With(a, permit(kinds[r.IntN(len(kinds))], a)...)
	}
	large := policy.ListOf(permit(webAndDNS[:1], peers[:minGroupSize+16]...)...)
	policies := [][2]policy.List{{large}, {policy.ListOf(permit(portRanges, peers...)...)}, {1: large}, {}}
	follows := make([]int, workloads)
	return func() (int, Spec, bool) {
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

// TestMasqueradeLayout checks after every transaction, and for packets that overlap one, that each workload has its
// own clients and no others.
func TestMasqueradeLayout(t *testing.T) {
	next := randomIngress(rand.New(rand.NewPCG(testseed.Get(t), 1)), 4)
	l := newMasqueradeLayout(masqueradeTable())
	model, active, used := newTableModel(l.table), map[int]*masqueradedClients{}, map[planStep]bool{}
	for range 150 {
		n, spec, runs := next()
		before, after := active[n], noMasqueradedClients()
		if runs {
			after = masqueraded(spec, nil)
		}
		plan := l.put(fmt.Sprint(n), after)
		if runs {
			after = l.workloads[fmt.Sprint(n)].clients
		}
		delete(active, n)
		for step := range planSteps {
			if len(plan.steps[step]) == 0 {
				continue
			}
			only := &masqueradePlan{}
			only.steps[step], used[step] = plan.steps[step], true
			previous := model
			model = model.commit(t, transactionsOf([]*masqueradePlan{only})[0])
			unchanged := slices.Collect(maps.Values(active))
			if step < stepApply && before != nil {
				unchanged = append(unchanged, before)
			} else if step > stepApply && runs {
				unchanged = append(unchanged, after)
			}
			for _, c := range unchanged {
				wantClients(t, fmt.Sprint("step ", step), c, previous, model)
			}
		}
		if runs {
			active[n] = after
			wantClients(t, "result", after, model, model)
		}
		if fresh := newTableModel(l.table).commit(t, l.contents()); !maps.EqualFunc(fresh, model, maps.Equal) {
			t.Fatal("a new table differs from the updated one")
		}
	}
	if len(used) != int(planSteps) {
		t.Errorf("only the steps %v occurred", used)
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
	peers := crowd(minGroupSize)
	shared, other := policy.ListOf(permit(webAndDNS, peers...)...), policy.ListOf(permit(allPorts, peers...)...)
	l := newMasqueradeLayout(masqueradeTable())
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
			l.put(fmt.Sprint(n), masqueraded(ingressSpec(n, step.allowed(n), policy.List{}), nil))
		}
		got := 0
		for _, c := range l.contents() {
			if c.Set != nil && !c.Set.Verdicts && c.Set.Key[0] != InetProto && !slices.Contains(l.properties, c.Set) {
				got += len(c.Elements)
			}
		}
		if got != step.want {
			t.Errorf("%s: %d elements for clients, want %d", step.name, got, step.want)
		}
	}
}

func TestMasqueradeClassGainsGroups(t *testing.T) {
	l := newMasqueradeLayout(masqueradeTable())
	for n := minGroupSize / 8; n <= 2*minGroupSize; n += 4 {
		l.put("growing", masqueraded(ingressSpec(1, policy.ListOf(permit(portRanges, crowd(n)...)...), policy.List{}), nil))
	}
	if len(l.classes) != 1 || len(l.classes[0].groups) != len(families) {
		t.Errorf("%d classes, of which the first has the groups %q", len(l.classes), l.classes[0].groups)
	}
}

// Two workloads may claim one address for a moment, but a verdict map cannot have it twice.
func TestMasqueradeAddressHasOneClass(t *testing.T) {
	l := newMasqueradeLayout(masqueradeTable())
	for id, permissions := range map[string][]policy.Entry{"ending": webAndDNS, "starting": allPorts} {
		l.put(id, masqueraded(ingressSpec(1, policy.ListOf(permit(permissions, crowd(minGroupSize)...)...), policy.List{}), nil))
	}
	if len(l.classes) != 1 {
		t.Errorf("%d classes, want 1", len(l.classes))
	}
}
