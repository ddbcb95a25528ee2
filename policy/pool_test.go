package policy

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// pooled updates the sides of one workload only if a change affects it, as a node does.
type pooled struct {
	*Compiler
	last Sides
}

func (p *pooled) update(s *Set, v *identity.View, w *identity.Workload) Sides {
	if p.set != s || s.Affected(v, v.Since(p.view.Generation)).Includes(w) {
		p.last, _ = p.Sides(s, v, w)
	} else {
		p.Skip(v)
	}
	return p.last
}

// TestIncrementalEqualsFullCompilation changes workloads, Services, endpoints, nodes and policies at random. The
// compilers share a pool and lag behind by different amounts.
func TestIncrementalEqualsFullCompilation(t *testing.T) {
	d := newDice(t)
	checked, shared, reused := 0, 0, 0
	for range 120 {
		ix, s, pool := d.index(), d.setWithNames(t), NewPool()
		compilers := map[string]*pooled{}
		views := []*identity.View{ix.View()}
		for step := range 25 {
			for range 1 + d.IntN(2) {
				d.randomChange(ix)
			}
			if d.chance(3) {
				s = d.setWithNames(t)
			}
			views = append(views, ix.View())
			for _, current := range ix.View().Workloads {
				c, v := compilers[current.ID], views[max(0, len(views)-1-d.IntN(5)/2)]
				if c == nil {
					c = &pooled{Compiler: pool.Compiler()}
					compilers[current.ID] = c
				}
				w := v.Workload(current.ID)
				if w == nil || c.view != nil && c.view.Generation > v.Generation {
					continue
				}
				before := *c.Compiler
				if got, want := c.update(s, v, w), s.Entries(v, w); !got.Equal(want) {
					t.Fatalf("step %d, %+v: incremental:\n%s\n%s\n%v\nfull:\n%s\n%s\n%v", step, w, dump(got.Egress), dump(got.Ingress), got.Egress.DeniedBackends,
						dump(want.Egress), dump(want.Ingress), want.Egress.DeniedBackends)
				}
				checked++
				if class := c.classes[0]; class != nil && class.latest.side.flat == c.sides[0].flat {
					shared++
				}
				if before.subject == w && before.sides[1] != c.sides[1] && before.sides[1].flat == c.sides[1].flat && c.classes[1] != nil {
					reused++
				}
			}
		}
	}
	t.Logf("%d results, %d with an egress side derived from its class", checked, shared)
	if reused == 0 {
		t.Error("no update of an ingress side could reuse the entries of the workload's own addresses")
	}
	if shared < checked/10 {
		t.Error("too few sides were shared")
	}
}

// setWithNames returns a random set in which some egress rules allow a DNS name.
func (d dice) setWithNames(t testing.TB) *Set {
	list := slices.Clone(d.set(t).policies)
	if d.chance(40) {
		p := d.policy(9)
		p.Kind, p.Namespace, p.Spec.NamespaceSelector, p.Spec.PolicyTypes = KindPolicy, d.pick(names...), nil, nil
		p.Spec.Egress = slices.Insert(p.Spec.Egress, d.IntN(len(p.Spec.Egress)+1), Rule{Peers: []Peer{{DNSName: "example.com"}}})
		list = append(list, compileChecked(&p, parseCIDRs(p.Spec.CIDRs)))
	}
	return newSet(list)
}

// Workloads under one policy share the memory for their peers, even after many updates. An
// unrelated Service or Node affects none of them.
func TestPoolSharesEntries(t *testing.T) {
	const peers, local = 4000, 20
	list, err := Parse("wide.yaml", []byte(`{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: wide, namespace: a},
 spec: {podSelector: {}, ingress: [{from: [{podSelector: {}}]}], egress: [{to: [{podSelector: {}}]}]}}`))
	if err != nil {
		t.Fatal(err)
	}
	s, err := NewSet(list...)
	if err != nil {
		t.Fatal(err)
	}
	ix, pool := identity.NewIndex("n1"), NewPool()
	add := func(i int) {
		ix.Upsert(identity.Workload{ID: fmt.Sprint(i), Namespace: "a", Name: fmt.Sprint(i), Source: identity.SourceKube,
			Addrs: []netip.Addr{netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)})}})
	}
	for i := range peers {
		add(i)
	}
	compilers := make([]*pooled, local)
	for i := range compilers {
		compilers[i] = &pooled{Compiler: pool.Compiler()}
	}
	for k := range 400 {
		ix.Withdraw(fmt.Sprint(local+9*k), identity.SourceKube)
		v := ix.View()
		compilers[k%local].update(s, v, v.Workload(fmt.Sprint(k%local)))
	}
	add(peers)
	v, stored := ix.View(), map[*part]bool{}
	for i, c := range compilers {
		for _, p := range c.update(s, v, v.Workload(fmt.Sprint(i))).Ingress.Entries.parts {
			stored[p] = true
		}
	}
	if !compilers[0].Verify() {
		t.Error("the result differs from a full compilation")
	}
	if most := peers/minPartSize + 2*local; len(stored) > most {
		t.Errorf("%d workloads store %d parts, want at most %d", local, len(stored), most)
	}

	ix.SetService(identity.Service{Namespace: "b", Name: "web"}, &identity.KubeService{Namespace: "b", Name: "web", Selector: identity.Labels{"app": "web"},
		Addrs: []netip.Addr{netip.MustParseAddr("10.96.0.1")}, Ports: []identity.ServicePort{{Port: 80}}})
	ix.SetNodeInfo("n2", &identity.NodeInfo{Addrs: []netip.Addr{netip.MustParseAddr("192.0.2.2")}})
	if now := ix.View(); s.Affected(now, now.Since(v.Generation)).Includes(now.Workload("0")) {
		t.Error("an unrelated Service and Node affect a workload")
	}
}
