package simulate

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

func TestThrough(t *testing.T) {
	vip := netip.MustParseAddrPort("10.96.0.1:80")
	ix := identity.NewIndex("n1")
	ix.SetServices([]identity.KubeService{{Namespace: "shop", Name: "front", Selector: identity.Labels{"app": "api"},
		Addrs: []netip.Addr{vip.Addr()}, Ports: []identity.ServicePort{{Port: 80}}}})
	for i, p := range []struct{ name, service, version string }{
		{"seen", "api", "1"}, {"replica", "api", "1"}, {"newer", "api", "2"}, {"unready", "api", "3"}, {"other", "canary", "4"},
	} {
		ix.Upsert(identity.Workload{ID: p.name, Namespace: "shop", Name: p.name, Service: identity.Service{Namespace: "shop", Name: p.service}, Unready: p.name == "unready",
			Labels: identity.Labels{"app": "api", "version": p.version}, Addrs: []netip.Addr{netip.AddrFrom4([4]byte{10, 0, 0, byte(1 + i)})}})
	}
	e := Edge{Server: "shop/api", Protocol: identity.TCP, Port: 80, Servers: []identity.Peer{{Kind: identity.Pod, Workload: ix.View().Workload("seen")}}}
	e.Through(ix.View(), vip)
	var got []string
	for _, p := range e.Servers {
		got = append(got, p.Workload.Name)
	}
	if want := []string{"seen", "newer"}; !slices.Equal(got, want) {
		t.Errorf("servers %v, want %v", got, want)
	}
}
