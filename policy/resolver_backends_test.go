package policy

import (
	"net/netip"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/portset"
)

// TestDeniedResolverBackends checks that a query gets the same verdict whether the node or a socket load balancer translates
// the address of the resolver's Service.
func TestDeniedResolverBackends(t *testing.T) {
	const (
		denyDNS  = "{action: Deny, to: [{network: dns}], ports: [{protocol: UDP, port: 53}]}"
		allowDNS = "{to: [{network: dns}]}"
		allowPod = "{to: [{podSelector: {matchLabels: {app: dns}}}]}"
	)
	at := func(priority, rule string) string {
		return netpol(KindPolicy, "p"+priority, "{podSelector: {}, priority: "+priority+", policyTypes: [Egress], egress: ["+rule+"]}")
	}
	for _, test := range []struct {
		name, policies string
		udp, tcp       Verdict
		otherPort      Verdict // of the resolver's pod
	}{
		{"built-in rule", at("1", ""), Allow, Allow, Deny},
		{"one protocol denied", at("1", denyDNS+", {to: [{network: node}]}"), Deny, Allow, Deny},
		{"all ports denied", at("1", "{action: Deny, to: [{network: dns}]}") + at("2", allowPod), Deny, Deny, Allow},
		{"the pod is allowed later", at("1", denyDNS) + at("2", allowPod), Deny, Allow, Allow},
		{"the pod is allowed earlier", at("1", allowPod) + at("2", denyDNS), Allow, Allow, Allow},
		{"the resolver is allowed earlier", at("1", allowDNS) + at("2", denyDNS), Allow, Allow, Deny},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := setOf(t, test.policies)
			service, pod := netip.MustParseAddr("10.96.0.10"), netip.MustParseAddr("10.0.0.2")
			ix := identity.NewIndex("n1")
			ix.SetResolvers([]netip.Addr{service})
			ix.SetServices([]identity.KubeService{{
				Namespace: "default", Name: "dns", Selector: identity.Labels{"app": "dns"}, Addrs: []netip.Addr{service},
				Ports: []identity.ServicePort{{Protocol: identity.UDP, Port: 53, Target: 5353}, {Protocol: identity.TCP, Port: 53, Target: 5353}},
			}})
			ix.Upsert(identity.Workload{ID: "client", Namespace: "default", Name: "client", Addrs: []netip.Addr{netip.MustParseAddr("10.0.0.1")}})

			// The resolver's pod starts after the client's rules were compiled.
			compiler := NewPool().Compiler()
			compiler.Sides(s, ix.View(), ix.View().Workload("client"))
			ix.Upsert(identity.Workload{ID: "dns", Namespace: "default", Name: "dns", Addrs: []netip.Addr{pod}, Labels: identity.Labels{"app": "dns"}})
			v := ix.View()
			client := v.Workload("client")
			followed, _ := compiler.Sides(s, v, client)

			check := func(server netip.Addr, protocol identity.Protocol, port uint16, want Verdict) {
				c := Connection{Client: v.Peer(client.Addrs[0]), Server: v.Peer(server), Protocol: protocol, Port: port}
				if d := s.EvaluateSide(v, c, Egress); d.Verdict != want {
					t.Errorf("%s %s/%d: %s, want %s: %s", server, protocol, port, d.Verdict, want, d.Reason)
				}
				for _, sides := range []Sides{s.Entries(v, client), followed} {
					if allows(sides.Egress, server, protocol, port) != (want == Allow) {
						t.Errorf("%s %s/%d: want %s, but the entries are:\n%s", server, protocol, port, want, dump(sides.Egress))
					}
				}
				if server != pod {
					return
				}
				for _, r := range s.End(v, client, Egress).Rulings(c.Server, nil) {
					if r.Ports.Contains(portset.At(protocol, port)) && r.Allow != (want == Allow) {
						t.Errorf("%s/%d: want %s, but got the ruling %+v", protocol, port, want, r)
					}
				}
			}
			check(service, identity.UDP, 53, test.udp)
			check(pod, identity.UDP, 5353, test.udp)
			check(service, identity.TCP, 53, test.tcp)
			check(pod, identity.TCP, 5353, test.tcp)
			check(pod, identity.UDP, 9153, test.otherPort)
		})
	}
}
