package policy

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// addLargeNode adds a node with enough pods for its pod ranges to be used. The ranges contain most
// addresses that dice generates.
func addLargeNode(ix *identity.Index) {
	four, six := netip.MustParsePrefix("10.0.0.0/20"), netip.MustParsePrefix("fd00::/64")
	ix.SetNodeInfo("large", &identity.NodeInfo{PodRanges: []netip.Prefix{four, six}, Overlay: []netip.Addr{four.Addr(), four.Addr().Next(), six.Addr().Next()}})
	a, b := netip.MustParseAddr("10.0.4.0"), netip.MustParseAddr("fd00::4:0")
	for i := range 1024 {
		a, b = a.Next(), b.Next()
		ix.Upsert(identity.Workload{ID: fmt.Sprint("x", i), Namespace: "many", Name: fmt.Sprint(i), Node: "large", Addrs: []netip.Addr{a, b}, Source: identity.SourceKube})
	}
}

func TestPodRangesReplacePods(t *testing.T) {
	s, err := NewSet(Policy{Kind: KindNetworkPolicy, Namespace: "many", Name: "all",
		Spec: Spec{Ingress: []Rule{{Peers: []Peer{{NamespaceSelector: &metav1.LabelSelector{}}}}}}})
	if err != nil {
		t.Fatal(err)
	}
	ix := identity.NewIndex("n1")
	addLargeNode(ix)
	ix.Upsert(identity.Workload{ID: "me", Namespace: "many", Name: "me", Addrs: []netip.Addr{netip.MustParseAddr("10.1.0.2")}, Source: identity.SourceKube})
	v := ix.View()
	const want = "  10.0.0.0/20 any 0-0  many/all ingress[0]\n  fd00::/64 any 0-0  many/all ingress[0]\n" +
		"  deny 10.0.0.0/32 any 0-0  not isolated\n  deny 10.0.0.1/32 any 0-0  not isolated\n  deny fd00::1/128 any 0-0  not isolated\n"
	if got := dump(s.Entries(v, v.Workload("me")).Ingress); got != want {
		t.Errorf("got:\n%swant:\n%s", got, want)
	}
	ix.Withdraw("x7", identity.SourceKube)
	if now := ix.View(); s.Affected(now, now.Since(v.Generation)).Includes(now.Workload("me")) {
		t.Error("a pod in a range affects the workload")
	}
}

// TestPodRangesAgreeWithEvaluate compares incremental results, full compilations and the evaluator in random clusters
// with pod ranges. Each set has rules for all pods.
func TestPodRangesAgreeWithEvaluate(t *testing.T) {
	d := newDice(t)
	for range 8 {
		ix, pool := d.index(), NewPool()
		addLargeNode(ix)
		for range 4 {
			s, compilers := d.setForAllPods(), map[string]*pooled{}
			for range 4 {
				d.randomChange(ix)
				v := ix.View()
				for _, w := range slices.Concat(v.In("a"), v.In("b")) {
					if len(w.Addrs) == 0 || w.HostNetwork {
						continue
					}
					if compilers[w.ID] == nil {
						compilers[w.ID] = &pooled{Compiler: pool.Compiler()}
					}
					sides := compilers[w.ID].update(s, v, w)
					if want := s.Entries(v, w); !sides.Equal(want) {
						t.Fatalf("incremental:\n%s\n%s\nfull:\n%s\n%s", dump(sides.Egress), dump(sides.Ingress), dump(want.Egress), dump(want.Ingress))
					}
					for _, a := range slices.Concat(v.AddrsByNode()["large"], v.AddrsByNode()["n2"], v.NodeAddrs, d.addrs(20)) {
						if p, port := d.question(a); v.Owner(a) != w {
							compare(t, s, v, w, sides, a, p, port)
						}
					}
					for _, key := range v.VIPKeys() {
						if v.Owner(key.Addr) != w {
							compare(t, s, v, w, sides, key.Addr, key.Protocol, key.Port)
						}
					}
					if t.Failed() {
						t.FailNow()
					}
				}
			}
		}
	}
}

// setForAllPods returns a random set in which every peer with a namespace selector selects all
// pods.
func (d dice) setForAllPods() *Set {
	var list []*compiled
	for i := range 6 {
		p := d.policy(i)
		if i >= 4 {
			p = d.clusterPolicy(i)
		}
		for _, r := range slices.Concat(p.Spec.Ingress, p.Spec.Egress) {
			for k := range r.Peers {
				if r.Peers[k].NamespaceSelector != nil {
					r.Peers[k] = Peer{NamespaceSelector: &metav1.LabelSelector{}}
				}
			}
		}
		list = append(list, compileChecked(&p, parseCIDRs(p.Spec.CIDRs)))
	}
	return newSet(list)
}
