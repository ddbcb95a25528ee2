package identity

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
)

func TestResolversBelongToOneWorkload(t *testing.T) {
	ix := NewIndex("n1")
	ix.SetResolvers(addrs("192.0.2.1"))
	ix.Upsert(Workload{ID: "local", Name: "local", Source: SourceCNI, Local: true, Resolvers: addrs("192.0.2.2")})
	ix.Upsert(Workload{ID: "none", Name: "none", Source: SourceCNI, Local: true})
	ix.Upsert(Workload{ID: "unreported", Name: "unreported", Node: "n3", Source: SourceKube})
	ix.Upsert(Workload{ID: "n2/remote", Name: "remote", Node: "n2", Source: SourceGossip, Resolvers: addrs("192.0.2.3")})
	remote := Workload{ID: "remote", Name: "remote", Node: "n2", Source: SourceKube}
	ix.Upsert(remote)
	if ix.Upsert(remote) {
		t.Error("an unchanged Pod object counts as a change")
	}
	v := ix.View()
	for id, resolvers := range map[string]string{
		"local": "[192.0.2.1 192.0.2.2]", "none": "[192.0.2.1]", "remote": "[192.0.2.1 192.0.2.3]", "unreported": "[192.0.2.1 192.0.2.2 192.0.2.3]",
	} {
		w := v.Workload(id)
		want(t, id, fmt.Sprint(v.ResolversOf(w)), resolvers)
		for _, a := range v.KnownResolvers() {
			if named := v.Resolve(w, v.Peer(a), UDP, DNSPort).Kind == Resolver; named != strings.Contains(resolvers, a.String()) {
				t.Errorf("%s: %s is named dns: %v", id, a, named)
			}
		}
	}
	ix.Withdraw("n2/remote", SourceGossip)
	want(t, "after a report was withdrawn", fmt.Sprint(ix.View().KnownResolvers()), "[192.0.2.1 192.0.2.2]")
}

func TestServerRolesNameNoClient(t *testing.T) {
	ix := NewIndex("n1")
	ix.SetResolvers(addrs("192.0.2.1", "198.51.100.1"))
	ix.SetNetworks(map[string][]netip.Prefix{
		MetadataNetwork: {netip.MustParsePrefix("192.0.2.9/32")}, "office": {netip.MustParsePrefix("198.51.100.0/24")},
	})
	ix.SetServices([]KubeService{{Namespace: "shop", Name: "web", Addrs: addrs("192.0.2.7")}})
	server := &Workload{Local: true, Resolvers: addrs("192.0.2.2")}
	v := ix.View()
	for client, name := range map[string]string{
		"192.0.2.1": "192.0.2.1", "192.0.2.2": "192.0.2.2", "192.0.2.7": "192.0.2.7", "192.0.2.9": "192.0.2.9", "198.51.100.1": "office",
	} {
		want(t, client, v.ResolveClient(server, v.Peer(addrs(client)[0])).String(), name)
	}
}

// The Pod object of a host-network pod can have an address that its node has passed on to another machine.
func TestHostNetworkPodAddsNoNodeAddress(t *testing.T) {
	ix := NewIndex("n1")
	ix.SetNode(addrs("192.0.2.1"))
	ix.Upsert(Workload{ID: "agent", Name: "agent", Node: "n1", HostNetwork: true, Addrs: addrs("192.0.2.2"), Source: SourceKube})
	want(t, "addresses", fmt.Sprint(ix.View().NodeOf(nil)), "[192.0.2.1]")
}

func TestResolveServices(t *testing.T) {
	ix := NewIndex("n1")
	ix.SetNodes(map[string]NodeInfo{"n1": {Addrs: addrs("192.0.2.1")}, "n2": {Addrs: addrs("192.0.2.2")}})
	for i, node := range []string{"n1", "n2"} {
		ix.Upsert(Workload{ID: node, Namespace: "shop", Name: "on-" + node, Node: node, Labels: Labels{"app": "web"},
			Addrs: addrs(fmt.Sprintf("10.0.%d.2", i)), Source: SourceKube})
	}
	ix.SetServices([]KubeService{
		{Namespace: "shop", Name: "external", Selector: Labels{"app": "web"}, LocalTraffic: true, Addrs: addrs("10.96.0.1", "203.0.113.1"),
			ClusterIPs: addrs("10.96.0.1"), Ports: []ServicePort{{Port: 80, NodePort: 30080}}},
		{Namespace: "shop", Name: "internal", Selector: Labels{"app": "web"}, InternalLocal: true, Addrs: addrs("10.96.0.2", "203.0.113.1"),
			ClusterIPs: addrs("10.96.0.2"), Ports: []ServicePort{{Port: 443}}},
	})
	v := ix.View()
	pod, host := &Workload{Node: "n1"}, &Workload{Node: "n1", HostNetwork: true}
	for _, test := range []struct {
		name   string
		client *Workload
		to     string
		want   string
	}{
		{"first Service of a shared address", pod, "203.0.113.1:80", "shop/external on-n1 on-n2"},
		{"second Service of a shared address", pod, "203.0.113.1:443", "shop/internal on-n1 on-n2"},
		{"internal Local", pod, "10.96.0.2:443", "shop/internal on-n1"},
		{"internal Local without a local backend", &Workload{Node: "n3"}, "10.96.0.2:443", "shop/internal on-n1 on-n2"},
		{"external Local from outside", nil, "192.0.2.1:30080", "shop/external on-n1"},
		{"external Local from a pod of the node", pod, "192.0.2.1:30080", "shop/external on-n1 on-n2"},
		{"external Local from the node", host, "192.0.2.1:30080", "shop/external on-n1 on-n2 masqueraded"},
		{"external Local from another node", host, "192.0.2.2:30080", "shop/external on-n2"},
	} {
		to := netip.MustParseAddrPort(test.to)
		d := v.Resolve(test.client, v.Peer(to.Addr()), TCP, to.Port())
		got := d.Service
		for _, b := range d.Backends {
			got += " " + b.Workload.Name
		}
		if d.Masquerades {
			got += " masqueraded"
		}
		want(t, test.name, got, test.want)
	}
}
