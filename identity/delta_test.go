//go:build !race

package identity

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// After any sequence of changes, an incrementally built view equals one that is built from scratch,
// older views are unchanged, and Since reports the differences correctly.
func TestIncrementalViews(t *testing.T) {
	r := newRand(t)
	steps, reportedSteps := 0, 0
	for range 25 {
		ix := NewIndex("n1")
		var seen []*View
		var snapshots []string
		for range 40 {
			for range 1 + r.IntN(4) {
				randomChange(ix, r)
			}
			v := ix.View()
			checkView(t, v)
			ix.mu.Lock()
			neighbours, table, ranges := ix.neighbours, ix.serviceTable, ix.podRanges
			all := pending{}
			for id := range ix.records {
				all.touch(id)
			}
			fresh := ix.snapshotLocked(nil, all)
			ix.serviceTable, ix.podRanges = table, ranges
			if ix.neighbours, neighbours = neighbours, ix.neighbours; !maps.Equal(neighbours, ix.neighbours) {
				t.Fatalf("neighbours %v, want %v", ix.neighbours, neighbours)
			}
			ix.mu.Unlock()
			got, want := strings.Split(dumpView(v), "\n"), strings.Split(dumpView(fresh), "\n")
			for i := range got {
				if i >= len(want) || got[i] != want[i] {
					t.Fatalf("a view that follows others:\n%s\nfrom nothing:\n%s", got[i], want[min(i, len(want)-1)])
				}
			}
			seen, snapshots = append(seen, v), append(snapshots, dumpView(v))
			i := r.IntN(len(seen))
			if dumpView(seen[i]) != snapshots[i] {
				t.Fatal("a view changed")
			}
			steps++
			if d := v.Since(seen[i].Generation); !d.Whole {
				reportedSteps++
				checkDelta(t, seen[i], v, d)
			}
		}
	}
	t.Logf("%d views, %d deltas", steps, reportedSteps)
}

// randomChange makes one random change to the index.
func randomChange(ix *Index, r *rand.Rand) {
	switch r.IntN(40) {
	case 0:
		ix.SetNode([]netip.Addr{netip.AddrFrom4([4]byte{192, 168, 0, byte(r.IntN(3))})})
	case 1:
		ix.SetNamespaceLabels(map[string]Labels{"x": {"a": fmt.Sprint(r.IntN(2))}})
	case 2:
		ix.SetPodBlocks([]netip.Prefix{netip.PrefixFrom(netip.AddrFrom4([4]byte{10, byte(r.IntN(2)), 0, 0}), 16)})
	case 3, 4, 5:
		var list []KubeService
		for i := range r.IntN(4) {
			s := KubeService{Namespace: []string{"x", "y"}[r.IntN(2)], Name: fmt.Sprint("s", r.IntN(3)), Selector: Labels{"app": fmt.Sprint(r.IntN(3))},
				Addrs: []netip.Addr{netip.AddrFrom4([4]byte{10, 96, 0, byte(i)}), netip.AddrFrom4([4]byte{10, 0, 0, byte(r.IntN(30))})}[:1+r.IntN(2)],
				Ports: []ServicePort{{Port: 80, TargetName: "http"}, {Port: 81}}}
			if r.IntN(3) == 0 {
				s.Selector["v"] = "1"
			}
			list = append(list, s)
		}
		ix.SetServices(list)
	case 6, 7, 8, 9, 10, 11:
		s := KubeService{Namespace: []string{"x", "y"}[r.IntN(2)], Name: fmt.Sprint("s", r.IntN(3)),
			Addrs: []netip.Addr{netip.AddrFrom4([4]byte{10, 96, byte(r.IntN(2)), byte(r.IntN(2))}), netip.AddrFrom4([4]byte{192, 168, 0, byte(r.IntN(3))})}[:r.IntN(3)],
			Ports: []ServicePort{{Port: 80, TargetName: "http"}, {Port: 81}}[r.IntN(2):]}
		s.ClusterIPs = s.Addrs
		if r.IntN(4) == 0 {
			s.Endpoints = []Endpoint{{Addr: netip.AddrFrom4([4]byte{10, 0, 0, byte(r.IntN(30))}), Protocol: TCP, Port: 90}}
		} else {
			s.Selector = Labels{"app": fmt.Sprint(r.IntN(3))}
		}
		ix.SetService(s.name(), []*KubeService{&s, &s, nil}[r.IntN(3)])
	case 12, 13, 14:
		n := NodeInfo{Labels: Labels{"zone": fmt.Sprint(r.IntN(2))}, Addrs: []netip.Addr{netip.AddrFrom4([4]byte{192, 168, 0, byte(r.IntN(3))})},
			Overlay: []netip.Addr{netip.AddrFrom4([4]byte{10, 0, 0, byte(r.IntN(30))})}}
		ix.SetNodeInfo(fmt.Sprint("n", r.IntN(4)), []*NodeInfo{&n, &n, nil}[r.IntN(3)])
	default:
		src := Source(1 + r.IntN(4))
		id := fmt.Sprintf("%d-%d", src, r.IntN(12))
		if r.IntN(4) == 0 {
			ix.Withdraw(id, src)
			return
		}
		w := Workload{ID: id, Namespace: []string{"x", "y"}[r.IntN(2)], Name: fmt.Sprint(r.IntN(8)), Source: src,
			Node: []string{"", "n1", "n2"}[r.IntN(3)], HostNetwork: r.IntN(8) == 0, Labels: Labels{}}
		if r.IntN(4) > 0 {
			w.Labels["app"] = fmt.Sprint(r.IntN(3))
		}
		if r.IntN(2) == 0 {
			w.Labels["v"] = fmt.Sprint(r.IntN(2))
		}
		if r.IntN(3) > 0 {
			w.Ports = []ContainerPort{{"http", TCP, uint16(8080 + r.IntN(2))}}
		}
		for range r.IntN(3) {
			w.Addrs = append(w.Addrs, netip.AddrFrom4([4]byte{10, byte(r.IntN(2)), byte(r.IntN(2)), byte(r.IntN(30))}))
		}
		ix.Upsert(w)
	}
}

// dumpView returns everything that can be queried from a view, as text.
func dumpView(v *View) string {
	out := fmt.Sprintln(v.Node, v.NodeAddrs, v.hosts, v.World(), v.Cluster(), v.VIPNames, v.VIPKeys(), v.Generation, v.Nodes, v.nodes.addrs, v.nodes.names, v.endpoints, v.proxied)
	for e := range v.EmptyPorts() {
		out += fmt.Sprintln(e.Key, *e.Service, e.Port)
	}
	ids := func(list []*Workload) (s []string) {
		for _, w := range list {
			s = append(s, w.ID)
		}
		return s
	}
	for _, w := range v.Workloads {
		out += fmt.Sprintln(*w, w == v.Workload(w.ID))
	}
	for a, w := range v.Owned() {
		out += fmt.Sprintln(a, w.ID)
	}
	for _, lists := range []tree[workloadList]{v.spaces, v.labels, v.served} {
		items(lists).Ascend(func(x workloadList) bool { out += fmt.Sprintln(x.listKey, ids(x.workloads())); return true })
	}
	out += fmt.Sprintln(ids(v.hostNetwork))
	for _, k := range v.VIPKeys() {
		for _, b := range v.Backends(k) {
			out += fmt.Sprintln(k, b.Workload.ID, b.Port, !b.Known() || b.Workload == v.Workload(b.Workload.ID))
		}
	}
	items(v.fronts).Ascend(func(f front) bool { out += fmt.Sprintln(f); return true })
	return out
}

// checkDelta compares a delta with the actual difference between two views.
func checkDelta(t *testing.T, old, v *View, d Delta) {
	t.Helper()
	now := map[string]*Workload{}
	for _, w := range old.Workloads {
		now[w.ID] = w
	}
	for _, c := range d.Changes {
		if id := c.id(); c.Before != now[id] || c.Before == c.After {
			t.Fatalf("%s was %v and is reported as %v", id, now[id], c.Before)
		}
		if now[c.id()] = c.After; c.After == nil {
			delete(now, c.id())
		}
	}
	want := map[string]*Workload{}
	for _, w := range v.Workloads {
		want[w.ID] = w
	}
	if !maps.Equal(now, want) {
		t.Fatalf("the old view with the changes has %v, the new one %v", now, want)
	}
	if !d.Cluster && !slices.Equal(old.cluster, v.cluster) || !d.World && !slices.Equal(old.world, v.world) {
		t.Fatal("blocks changed, which was not reported")
	}
	for _, s := range slices.Concat(old.Services, v.Services) {
		if !slices.Contains(d.Services, s.name()) && !reflect.DeepEqual(old.KubeService(s.name()), v.KubeService(s.name())) {
			t.Fatalf("Service %v changed, which was not reported", s.name())
		}
	}
	for _, view := range []*View{old, v} {
		for a := range view.nodes.names {
			if !slices.Contains(d.Hosts, a) && !slices.Equal(old.NodesAt(a), v.NodesAt(a)) {
				t.Fatalf("the nodes at %v changed, which was not reported", a)
			}
		}
	}
	for _, k := range slices.Concat(old.VIPKeys(), v.VIPKeys()) {
		_, reported := slices.BinarySearchFunc(d.VIPs, k, compareVIPs)
		if !reported && !slices.Equal(old.Backends(k), v.Backends(k)) {
			t.Fatalf("the backends of %v changed, but the delta omits it", k)
		}
	}
}

// The change log of a view has a limit, and Since reports a whole change for older generations.
func TestChangeLogLimit(t *testing.T) {
	ix := NewIndex("n1")
	var views []*View
	for i := range 3 * maxLogSteps {
		ix.Upsert(Workload{ID: "a", Namespace: "x", Name: "a", Source: SourceGossip, Labels: Labels{"i": fmt.Sprint(i)}, Addrs: addrs("10.0.0.1")})
		views = append(views, ix.View())
	}
	v := ix.View()
	if n := len(v.changeLog.steps); n != maxLogSteps {
		t.Errorf("%d steps", n)
	}
	if d := v.Since(views[0].Generation); !d.Whole {
		t.Error("news of long ago")
	}
	if d := v.Since(views[len(views)-maxLogSteps-1].Generation); d.Whole || len(d.Changes) != 1 || d.Changes[0].After != v.Workloads[0] {
		t.Errorf("the oldest news: %+v", d)
	}
	if d := v.Since(v.Generation); !d.Empty() {
		t.Errorf("news of itself: %+v", d)
	}
}
