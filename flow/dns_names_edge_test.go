package flow

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// An outside host that the client looked up by name is one edge for all of its addresses, also
// after a restore.
func TestNamedEdge(t *testing.T) {
	h := newShopTraffic()
	h.pod("shop/web-1", "app=web", "10.1.0.10")
	web, g := netip.MustParseAddr("10.1.0.10"), NewGraph(Limits{WorldNames: 5})
	call := func(to string, names ...string) Sighting {
		s := netip.MustParseAddr(to)
		r := Record{Time: morning, Event: NewConnection, Direction: policy.Egress, Client: web, Server: s, Protocol: identity.TCP, Port: 443, Verdict: policy.Allow, Count: 1}
		sighting, _ := g.ObserveNamed(r, h.view.Peer(web), h.view.Peer(s), nil, names)
		return sighting
	}
	call("198.51.100.6")
	call("198.51.100.7")
	first := call("198.51.100.7", "api.example.com")
	if again := call("198.51.100.8", "api.example.com"); again.Key != first.Key || again.New || first.New {
		t.Errorf("another address of the name is %v, new %v; the first %v, new %v", again.Key, again.New, first.Key, first.New)
	}
	if late := call("198.51.100.8"); late.Key != first.Key {
		t.Errorf("an address of a known name is %v where the name is not known at the time", late.Key)
	}
	if both := call("198.51.100.9", "a.example.com", "b.example.com", "kubernetes.default.svc"); fmt.Sprint(both.Key, both.More) !=
		"shop/web → a.example.com TCP/443 [shop/web → b.example.com TCP/443]" {
		t.Errorf("two names at one address: %v, %v", both.Key, both.More)
	}
	if got := fmt.Sprint(lines(g.Edges())); got != "[shop/web → 198.51.100.6 TCP/443 ×1 shop/web → a.example.com TCP/443 ×1 "+
		"shop/web → api.example.com TCP/443 ×4 shop/web → b.example.com TCP/443 ×1]" {
		t.Error(got)
	}
	e, _ := g.Edge(first.Key)
	raw, err := EncodeEdge(e)
	if err != nil {
		t.Fatal(err)
	}
	back, err := DecodeEdge(raw)
	if diff := cmp.Diff(e, back, compareAddrs); err != nil || diff != "" || len(back.Addrs.Items) != 2 {
		t.Errorf("stored: %v\n%s", err, diff)
	}
	for i := range 4 {
		call("198.51.100.10", fmt.Sprintf("%d.example.com", i))
	}
	if got := fmt.Sprint(lines(g.Edges())); got != "[shop/web → world TCP/443 ×11]" {
		t.Errorf("more names than are kept apart: %s", got)
	}
}

// The order in which a daemon reads a connection and the DNS responses before it must not change the edges.
func TestLateResponsesGiveTheSameEdges(t *testing.T) {
	addr := netip.MustParseAddr("198.51.100.7")
	web := &identity.Workload{Namespace: "shop", Name: "web-1", Service: identity.Service{Namespace: "shop", Name: "web"}}
	client, server := identity.Peer{Kind: identity.Pod, Workload: web}, identity.Peer{Kind: identity.World, Addr: addr}
	r := Record{
		Time: morning, Event: NewConnection, Direction: policy.Egress, Verdict: policy.Allow,
		Client: netip.MustParseAddr("10.1.0.2"), Server: addr, Protocol: identity.TCP, Port: 443,
	}
	lookups := [][]string{{"edge.cdn.example"}, {"www.assets.example", "edge.cdn.example"}}

	summary := func(g *Graph) (out []string) {
		for _, e := range g.Edges() {
			out = append(out, fmt.Sprint(e.Key, e.NameList(), e.Count(), e.Addrs.Items))
		}
		slices.Sort(out)
		return out
	}
	inOrder := NewGraph(Limits{})
	inOrder.ObserveLookups(r, client, server, nil, lookups, nil)
	want := summary(inOrder)

	idle := r
	idle.Event = Usage
	for name, bringNames := range map[string]func(*Graph, Key){
		"review":            func(g *Graph, k Key) { g.NameHostByLookups(k, lookups) },
		"unchanged counter": func(g *Graph, _ Key) { g.ObserveLookups(idle, client, server, nil, lookups, nil) },
	} {
		late := NewGraph(Limits{})
		seen, _ := late.Observe(r, client, server, nil)
		bringNames(late, seen.Key)
		if got := summary(late); !slices.Equal(got, want) || len(want) != len(lookups) {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}

// A workload that calls the address of an allowed name without resolving it is denied. Under the name, that call would
// look allowed.
func TestDeniedAddressDoesNotJoinAllowedName(t *testing.T) {
	h := newShopTraffic()
	h.pod("shop/web-1", "app=web", "10.1.0.10")
	web, host := netip.MustParseAddr("10.1.0.10"), netip.MustParseAddr("198.51.100.7")
	const byName, byAddress = "shop/web → api.example.com TCP/443", "shop/web → 198.51.100.7 TCP/443"
	passed := Record{Event: NewConnection, Verdict: policy.Allow}
	alerted := Record{Event: NewConnection, Verdict: policy.Alert}
	blocked := Record{Event: Denied}
	waived := Record{Event: NewConnection, Verdict: policy.Allow, Waiver: BySwitch}

	tests := []struct {
		name  string
		later []Record
		want  string
	}{
		{"blocked", []Record{blocked}, byAddress},
		{"alerted", []Record{alerted}, byAddress},
		{"under the emergency switch", []Record{waived}, byAddress},
		{"blocked, and then allowed by its address", []Record{blocked, passed}, byAddress},
		{"allowed", []Record{passed}, byName},
	}
	for _, tt := range tests {
		g := NewGraph(Limits{})
		call := func(r Record, names ...string) Key {
			r.Time, r.Direction, r.Count = morning, policy.Egress, 1
			r.Client, r.Server, r.Protocol, r.Port = web, host, identity.TCP, 443
			sighting, _ := g.ObserveNamed(r, h.view.Peer(web), h.view.Peer(host), nil, names)
			return sighting.Key
		}
		call(passed, "api.example.com")
		for _, r := range tt.later {
			if got := call(r).String(); got != tt.want {
				t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
			}
		}
	}
}

func TestLookupTakesOverAddressUnlessOthersLackName(t *testing.T) {
	h := newShopTraffic()
	h.pod("shop/web-1", "app=web", "10.1.0.10")
	web, host := netip.MustParseAddr("10.1.0.10"), netip.MustParseAddr("198.51.100.7")
	blocked := Record{Time: morning, Event: Denied, Direction: policy.Egress, Client: web, Server: host, Protocol: identity.TCP, Port: 443, Count: 1}

	for _, othersLackName := range []bool{false, true} {
		g := NewGraph(Limits{})
		byAddress, _ := g.Observe(blocked, h.view.Peer(web), h.view.Peer(host), nil)
		named := blocked
		named.Event, named.Verdict, named.OthersLackName = NewConnection, policy.Allow, othersLackName
		g.ObserveNamed(named, h.view.Peer(web), h.view.Peer(host), nil, []string{"api.example.com"})

		if _, stays := g.Edge(byAddress.Key); stays != othersLackName {
			t.Errorf("others lack the name: %t; the edge of the address stays: %t", othersLackName, stays)
		}
	}
}
