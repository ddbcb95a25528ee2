package flow

import (
	"net/netip"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A resolver must reach its upstream after a restart that gives it other resolvers. Other services need no such rule.
func TestResolverKeepsItsUpstream(t *testing.T) {
	const addr, router, unused = "10.1.0.53", "192.0.2.1", "192.0.2.2"
	for what, client := range map[string]string{"a pod's resolver": "10.1.0.20", "the LAN's resolver": "198.51.100.4", "no resolver": ""} {
		h := newShopTraffic()
		start := func(resolvers ...string) {
			w := identity.Workload{
				ID: "dns", Namespace: "shop", Name: "dns", Service: identity.Service{Namespace: "shop", Name: "dns"},
				Labels: labelsOf("app=dns"), Addrs: []netip.Addr{netip.MustParseAddr(addr)}, Local: true, Source: identity.SourceCNI,
			}
			for _, r := range resolvers {
				w.Resolvers = append(w.Resolvers, netip.MustParseAddr(r))
			}
			h.ix.Upsert(w)
			h.view = h.ix.View()
		}
		h.pod("shop/web-1", "app=web", "10.1.0.20")
		start(router, unused)
		h.call(addr, router, identity.UDP, 53)
		query := &h.log[len(h.log)-1]
		query.server = h.view.PeerFor(query.client.Workload, query.server)
		if client != "" {
			h.call(client, addr, identity.UDP, 53)
		}
		text := h.propose(t, Options{Service: "shop/dns"}).YAML

		start("192.0.2.3")
		for server, want := range map[string]bool{router: client != "", unused: false} {
			for _, protocol := range []identity.Protocol{identity.UDP, identity.TCP} {
				c := policy.Connection{
					Client: h.view.Peer(netip.MustParseAddr(addr)), Server: h.view.Peer(netip.MustParseAddr(server)), Protocol: protocol, Port: 53,
				}
				if got := parse(t, text).Evaluate(h.view, c).Verdict == policy.Allow; got != want {
					t.Errorf("%s, %s to %s: got allowed %t, want %t:\n%s", what, protocol, server, got, want, text)
				}
			}
		}
	}
}

// The same upstream is "dns" before a restart, and an outside host after it.
func TestUpstreamGetsOneRule(t *testing.T) {
	router := netip.MustParseAddr("192.0.2.1")
	service := identity.Service{Namespace: "shop", Name: "dns"}
	ix := identity.NewIndex("node")
	ix.Upsert(identity.Workload{
		ID: "dns", Namespace: "shop", Name: "dns", Service: service, Labels: labelsOf("app=dns"), Local: true,
		Addrs: []netip.Addr{netip.MustParseAddr("10.1.0.53")},
	})

	own := End{Kind: identity.Pod, Service: service}
	edge := func(client, server End, port uint16) Edge {
		return Edge{Key: Key{client, server, identity.UDP, port}, AtClient: Tally{Allowed: 1}, Application: Application{Name: "DNS"}}
	}
	before := edge(own, End{Kind: identity.Resolver}, 53)
	before.Addrs.Items = []Seen[netip.Addr]{{What: router}}
	edges := []Edge{before, edge(own, End{Addr: router}, 53), edge(End{Kind: identity.Node}, own, 5335)}

	if got := Upstreams(ix.View(), edges); len(got) != 2 || got[0].Server != got[1].Server {
		t.Fatalf("got the upstreams %v, want %s twice", got, router)
	}
	if rules := Suggest(edges, ix.View(), Options{})[0].Policy.Spec.Egress; len(rules) != 1 || len(rules[0].Peers) != 1 || len(rules[0].Ports) != 2 {
		t.Errorf("got the rules %+v, want one for UDP and TCP", rules)
	}

	edges[1].Decision.At = time.Now()
	if got := Upstreams(ix.View(), edges); len(got) > 0 {
		t.Errorf("after its refusal: got the upstreams %v, want none", got)
	}
}
