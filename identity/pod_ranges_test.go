//go:build !race

package identity

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
)

func TestPodRanges(t *testing.T) {
	const nodes, podsPerNode = 20, 60
	pod := func(ix *Index, node, i int, addr string) {
		name := fmt.Sprintf("p%d-%d", node, i)
		ix.Upsert(Workload{ID: name, Namespace: "a", Name: name, Node: fmt.Sprint("n", node), Addrs: addrs(addr), Source: SourceKube})
	}
	node := func(ix *Index, n int, cidr string) {
		p := netip.MustParsePrefix(cidr)
		ix.SetNodeInfo(fmt.Sprint("n", n), &NodeInfo{PodRanges: []netip.Prefix{p}, Overlay: []netip.Addr{p.Addr(), p.Addr().Next()}})
	}
	removePods := func(ix *Index, from int) {
		for n := from; n < nodes; n++ {
			for i := range podsPerNode {
				ix.Withdraw(fmt.Sprintf("p%d-%d", n, i), SourceKube)
			}
		}
	}
	for name, c := range map[string]struct {
		change          func(*Index)
		inside, outside []string
	}{
		"used":                {func(*Index) {}, []string{"10.8.0.2", "10.8.3.200"}, []string{"10.8.20.9"}},
		"node without pods":   {func(ix *Index) { node(ix, 20, "10.8.20.0/24") }, []string{"10.8.3.200"}, []string{"10.8.20.9"}},
		"first pod":           {func(ix *Index) { node(ix, 20, "10.8.20.0/24"); pod(ix, 20, 0, "10.8.20.2") }, []string{"10.8.20.9"}, nil},
		"pod outside":         {func(ix *Index) { pod(ix, 3, 0, "10.9.0.2") }, []string{"10.8.4.200"}, []string{"10.8.3.200"}},
		"node deleted":        {func(ix *Index) { ix.SetNodeInfo("n3", nil) }, []string{"10.8.4.200"}, []string{"10.8.3.200"}},
		"range too wide":      {func(ix *Index) { node(ix, 3, "10.0.0.0/8") }, []string{"10.8.4.200"}, []string{"10.8.3.200", "10.1.0.9"}},
		"bridge address":      {func(ix *Index) { ix.SetNode(addrs("10.8.0.1")) }, []string{"10.8.3.200"}, nil},
		"unknown own address": {func(ix *Index) { ix.SetNode(addrs("10.8.0.177")) }, nil, []string{"10.8.3.200"}},
		"somewhat fewer pods": {func(ix *Index) { removePods(ix, 10) }, []string{"10.8.3.200"}, []string{"10.8.10.200"}},
		"few pods":            {func(ix *Index) { removePods(ix, 5) }, nil, []string{"10.8.3.200"}},
	} {
		ix := NewIndex("n0")
		for n := range nodes {
			node(ix, n, fmt.Sprintf("10.8.%d.0/24", n))
			for i := range podsPerNode {
				pod(ix, n, i, fmt.Sprintf("10.8.%d.%d", n, 2+i))
			}
		}
		before := ix.View()
		c.change(ix)
		v := ix.View()
		for _, a := range slices.Concat(c.inside, c.outside) {
			got := slices.ContainsFunc(v.PodRanges(), func(p netip.Prefix) bool { return p.Contains(netip.MustParseAddr(a)) })
			if got != slices.Contains(c.inside, a) {
				t.Errorf("%s: %s is in the pod ranges: %v", name, a, got)
			}
		}
		if d := v.Since(before.Generation); d.Whole || d.Cluster == slices.Equal(before.PodRanges(), v.PodRanges()) {
			t.Errorf("%s: the delta has Whole %v and Cluster %v", name, d.Whole, d.Cluster)
		}
	}
}

// TestRangesAreNoWorld verifies that only Node objects and the configuration decide whether an unowned address in a pod
// range belongs to the world.
func TestRangesAreNoWorld(t *testing.T) {
	blocks := func(cidr string) []netip.Prefix { return []netip.Prefix{netip.MustParsePrefix(cidr)} }
	for name, c := range map[string]struct {
		setup   func(*Index)
		inWorld bool
	}{
		"allocated":        {func(*Index) {}, false},
		"IPv6 pod blocks":  {func(ix *Index) { ix.SetPodBlocks(blocks("fd00::/48")) }, false},
		"other pod blocks": {func(ix *Index) { ix.SetPodBlocks(blocks("10.200.0.0/16")) }, true},
		"node deleted":     {func(ix *Index) { ix.SetNodeInfo("n2", nil) }, true},
		"plugin with other pool": {func(ix *Index) {
			ix.SetNodeInfo("n3", &NodeInfo{PodRanges: blocks("10.8.3.0/24"), Overlay: addrs("10.200.0.1")})
		}, true},
	} {
		ix := NewIndex("n1")
		ix.SetNodeInfo("n2", &NodeInfo{PodRanges: blocks("10.8.2.0/24"), Overlay: addrs("10.8.2.0", "10.8.2.1")})
		ix.View()
		c.setup(ix)
		check := func(when string) {
			if got := ix.View().InWorld(netip.MustParseAddr("10.8.2.99")); got != c.inWorld {
				t.Errorf("%s, %s: in the world: %v", name, when, got)
			}
		}
		check("without pods")
		for _, addr := range []string{"10.8.2.2", "192.0.2.7"} {
			ix.Upsert(Workload{ID: addr, Namespace: "a", Name: addr, Node: "n2", Addrs: addrs(addr), Source: SourceKube})
			check("with a pod at " + addr)
		}
	}
}
