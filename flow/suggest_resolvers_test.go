package flow

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestSharedResolvers checks which DNS servers are opened to every pod without a question. In each case, a pod of
// another namespace names the server as its resolver.
func TestSharedResolvers(t *testing.T) {
	const pod, vip = "10.1.0.53", "10.96.0.10"
	for _, tt := range []struct {
		name         string
		service      identity.Service // of the pod, and the name of its Kubernetes Service
		queried      string
		configured   bool
		unconfigured bool // see Options.UnconfiguredResolvers
		open         bool
	}{
		{name: "CoreDNS", service: identity.Service{Namespace: "kube-system", Name: "kube-dns"}, queried: vip, open: true},
		{name: "CoreDNS in a partial view", service: identity.Service{Namespace: "kube-system", Name: "coredns"}, queried: vip,
			configured: true, unconfigured: true, open: true},
		{name: "configured pod", queried: pod, configured: true, open: true},
		{name: "configured Service", queried: vip, configured: true, open: true},
		{name: "other pod", queried: pod},
		{name: "other Service", queried: vip},
		{name: "other Service in a partial view", queried: vip, configured: true, unconfigured: true},
		{name: "kube-dns of another namespace", service: identity.Service{Namespace: "shop", Name: "kube-dns"}, queried: vip},
	} {
		t.Run(tt.name, func(t *testing.T) {
			svc := tt.service
			if svc.Name == "" {
				svc = identity.Service{Namespace: "shop", Name: "dns"}
			}
			resolvers := []netip.Addr{netip.MustParseAddr(tt.queried)}
			h := sharedBy("shop", "billing", "mail")
			h.ix.SetServices([]identity.KubeService{{Namespace: svc.Namespace, Name: svc.Name, Selector: identity.Labels{"app": svc.Name},
				Addrs: []netip.Addr{netip.MustParseAddr(vip)}, Ports: []identity.ServicePort{{Protocol: identity.UDP, Port: 53, Target: 53}}}})
			h.ix.Upsert(identity.Workload{ID: "stranger", Namespace: "other", Name: "stranger", Local: true, Source: identity.SourceCNI,
				Service: identity.Service{Namespace: "other", Name: "stranger"}, Resolvers: resolvers})
			if tt.configured {
				h.ix.SetResolvers(resolvers)
			}
			h.pod(svc.String()+"-1", "app="+svc.Name, pod)
			for _, client := range []string{"10.1.0.20", "10.1.0.21", "10.1.0.22"} {
				h.call(client, tt.queried, identity.UDP, 53)
			}
			o := Options{Service: svc.String()}
			if tt.unconfigured {
				o.UnconfiguredResolvers = resolvers
			}
			p := h.propose(t, o)
			set := parse(t, p.YAML)
			passes := func(client string) bool {
				c := policy.Connection{Client: h.view.Peer(netip.MustParseAddr(client)), Server: h.view.Peer(netip.MustParseAddr(pod)),
					Protocol: identity.UDP, Port: 53}
				return set.Evaluate(h.view, c).Verdict == policy.Allow
			}
			if !passes("10.1.0.20") || passes(strangerAddr) != tt.open {
				t.Errorf("want open to all pods %t:\n%s", tt.open, p.YAML)
			}
			asked := slices.ContainsFunc(p.Questions, func(q api.Question) bool { return q.ID == "shared:"+svc.String()+":UDP/53" })
			if asked == tt.open {
				t.Errorf("want the question %t: %+v", !tt.open, p.Questions)
			}
		})
	}
}
