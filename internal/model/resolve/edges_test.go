package resolve

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

// TestNodeResolves: of several addresses of the node, questions for names are judged by the resolver's.
func TestNodeResolves(t *testing.T) {
	ix := identity.NewIndex("node")
	ix.SetNode([]netip.Addr{netip.MustParseAddr("10.88.0.1"), netip.MustParseAddr("10.89.0.1")})
	ix.SetResolvers([]netip.Addr{netip.MustParseAddr("10.89.0.1")})
	for port, want := range map[uint16]string{53: "10.89.0.1", 80: "10.88.0.1"} {
		got := ServersOf(ix.View(), &flow.Edge{Key: flow.Key{Server: flow.End{Kind: identity.Node}, Protocol: identity.UDP, Port: port}})
		if len(got) != 1 || got[0].Addr.String() != want {
			t.Errorf("port %d: %v, want %s", port, got, want)
		}
	}
}

// TestAskedThroughService: questions for names go to the resolvers' Service, so that rules about network dns count, on the
// port of the Service; other connections are judged by the workloads behind a Service.
func TestAskedThroughService(t *testing.T) {
	vip := netip.MustParseAddr("10.96.0.10")
	ix := identity.NewIndex("node")
	ix.SetResolvers([]netip.Addr{vip})
	pod := identity.Workload{ID: "dns", Namespace: "kube-system", Name: "dns-1", Service: identity.Service{Namespace: "kube-system", Name: "dns"}, Addrs: []netip.Addr{netip.MustParseAddr("10.244.1.9")}}
	ix.Upsert(pod)
	for dialled, want := range map[netip.Addr]string{vip: "10.96.0.10 53", netip.MustParseAddr("10.96.0.11"): "10.244.1.9 5353"} {
		e := flow.Edge{Key: flow.Key{Server: flow.End{Kind: identity.Pod, Service: pod.Service}, Protocol: identity.UDP, Port: 5353}}
		e.VIPs.Items = []flow.Seen[flow.Dialled]{{What: flow.Dialled{Key: identity.VIPKey{Addr: dialled, Protocol: identity.UDP, Port: 53}}}}
		got := SeenEdge(ix.View(), &e)
		if is := fmt.Sprint(got.Servers[0].Addr, got.Port); is != want {
			t.Errorf("through %s: %s, want %s", dialled, is, want)
		}
	}
}

func TestPublishedPortAtResolver(t *testing.T) {
	host := netip.MustParseAddr("192.0.2.1")
	ix := identity.NewIndex("node")
	ix.SetNode([]netip.Addr{host})
	ix.SetResolvers([]netip.Addr{host})
	proxy := identity.Service{Namespace: "default", Name: "proxy"}
	ix.Upsert(identity.Workload{ID: "proxy", Namespace: "default", Name: "proxy", Service: proxy,
		Addrs: []netip.Addr{netip.MustParseAddr("172.18.0.2")}})

	e := flow.Edge{Key: flow.Key{Server: flow.End{Kind: identity.Pod, Service: proxy}, Protocol: identity.TCP, Port: 80}}
	dialled := flow.Dialled{Key: identity.VIPKey{Addr: host, Protocol: identity.TCP, Port: 8088}}
	e.VIPs.Items = []flow.Seen[flow.Dialled]{{What: dialled}}
	if got := SeenEdge(ix.View(), &e); got.Servers[0].Kind != identity.Pod || got.Port != 80 {
		t.Errorf("got port %d of %+v, want port 80 of the container", got.Port, got.Servers[0])
	}
}

// An edge to "dns" stands for the resolvers that its client has now, or else for the address that it queried.
func TestClientWithoutResolvers(t *testing.T) {
	former, current := netip.MustParseAddr("192.0.2.53"), netip.MustParseAddr("192.0.2.54")
	service := identity.Service{Namespace: "shop", Name: "dns"}
	for want, resolvers := range map[netip.Addr][]netip.Addr{former: {}, current: {current}} {
		ix := identity.NewIndex("node")
		ix.Upsert(identity.Workload{ID: "dns", Namespace: "shop", Name: "dns", Service: service, Resolvers: resolvers,
			Local: true, Addrs: []netip.Addr{netip.MustParseAddr("10.88.0.2")}})
		ix.Upsert(identity.Workload{ID: "web", Namespace: "shop", Name: "web", Resolvers: []netip.Addr{netip.MustParseAddr("192.0.2.1")}})

		e := flow.Edge{Key: flow.Key{Client: flow.End{Kind: identity.Pod, Service: service}, Server: flow.End{Kind: identity.Resolver}}}
		e.Addrs.Items = []flow.Seen[netip.Addr]{{What: former}}
		if got := ServersOf(ix.View(), &e); len(got) != 1 || got[0].Addr != want {
			t.Errorf("with the resolvers %v: got %v, want %v", resolvers, got, want)
		}
	}
}
