package identity

import (
	"net/netip"
	"testing"
)

func TestServiceAddressesOnTheNode(t *testing.T) {
	cluster, balancer, own := netip.MustParseAddr("10.96.0.1"), netip.MustParseAddr("2001:db8::1"), netip.MustParseAddr("192.0.2.1")
	all := []netip.Addr{cluster, balancer, own}
	ix := NewIndex("n1")
	ix.SetNode(all)
	ix.SetProxyAddrs([]netip.Addr{balancer})
	ix.View()
	ix.SetServices([]KubeService{{Namespace: "shop", Name: "api", Addrs: all, ClusterIPs: all[:1]}})
	v := ix.View()
	for a, want := range map[netip.Addr]PeerKind{cluster: VIP, balancer: VIP, own: Node} {
		if now, named := v.Peer(a).Kind, ix.Name(a, ix.now()).Kind; now != want || named != want {
			t.Errorf("%s is %s in the view and %s in the index, want %s", a, now, named, want)
		}
	}
	if got := v.NodeOf(&Workload{Local: true}); len(got) != 1 || got[0] != own {
		t.Errorf("the node has %v, want %s", got, own)
	}
}

func TestEmptyPortFollowsNamespaceLabels(t *testing.T) {
	key := VIPKey{netip.MustParseAddr("10.96.0.1"), TCP, 80}
	ix := NewIndex("n1")
	ix.SetServices([]KubeService{{Namespace: "shop", Name: "api", Addrs: []netip.Addr{key.Addr}, Ports: []ServicePort{{Port: 80}}}})
	before := ix.View()
	ix.SetNamespaceLabels(map[string]Labels{"shop": {"team": "a"}})
	v := ix.View()
	if got := v.EmptyPort(key).NamespaceLabels; got["team"] != "a" || v.Since(before.Generation).Empty() {
		t.Errorf("labels %v, delta %+v", got, v.Since(before.Generation))
	}
}
