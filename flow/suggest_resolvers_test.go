package flow

import (
	"net/netip"
	"slices"
	"strings"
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
		name       string
		service    identity.Service // of the pod, and the name of its Kubernetes Service
		queried    string
		configured bool
		open       bool
	}{
		{name: "CoreDNS", service: identity.Service{Namespace: "kube-system", Name: "kube-dns"}, queried: vip, open: true},
		{name: "configured pod", queried: pod, configured: true, open: true},
		{name: "configured Service", queried: vip, configured: true, open: true},
		{name: "other pod", queried: pod},
		{name: "other Service", queried: vip},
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
			p := h.propose(t, Options{Service: svc.String()})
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

// TestResolversOfEndedService verifies that the rules of a job between its runs follow from its own resolvers, and not
// from those of another workload.
func TestResolversOfEndedService(t *testing.T) {
	const server = "10.1.0.53"
	named := []netip.Addr{netip.MustParseAddr(server)}
	for name, tt := range map[string]struct {
		own, neighbours []netip.Addr
		needsRule       bool
	}{
		"its own":       {own: named},
		"a neighbour's": {own: []netip.Addr{netip.MustParseAddr("192.0.2.53")}, neighbours: named, needsRule: true},
		"not known":     {neighbours: named, needsRule: true},
	} {
		h := newShopTraffic()
		upsert := func(name, addr string, resolvers []netip.Addr) {
			h.ix.Upsert(identity.Workload{
				ID: name, Namespace: "shop", Name: name, Service: identity.Service{Namespace: "shop", Name: name}, Labels: labelsOf("app=" + name),
				Addrs: []netip.Addr{netip.MustParseAddr(addr)}, Resolvers: resolvers, Local: true, Source: identity.SourceCNI,
			})
		}
		upsert("job", "10.1.0.20", tt.own)
		upsert("neighbour", "10.1.0.21", tt.neighbours)
		h.pod("shop/dns-1", "app=dns", server)
		h.call("10.1.0.20", server, identity.UDP, 53)
		h.ix.Withdraw("job", identity.SourceCNI)
		h.view = h.ix.View()
		text := h.propose(t, Options{Service: "shop/job"}).YAML
		if !strings.Contains(text, "kind: Policy") || strings.Contains(text, "port: 53") != tt.needsRule {
			t.Errorf("%s: want a rule for the server: %v\n%s", name, tt.needsRule, text)
		}
	}
}
