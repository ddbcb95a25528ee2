package flow

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestRuleForAPIServerAdmitsAgents(t *testing.T) {
	hook := End{Kind: identity.Pod, Service: identity.Service{Namespace: "shop", Name: "hook"}}
	agent := End{Kind: identity.Pod, Service: identity.Service{Namespace: "kube-system", Name: "agent"}}
	key := Key{Client: apiServer, Server: hook, Protocol: identity.TCP, Port: 9443}
	registered, observed := Edge{Key: key, Decision: Decision{Accepted: true}}, Edge{Key: key, AtServer: Tally{Allowed: 1}}
	refused, tunnel := Edge{Key: key, Decision: Decision{At: time.Now()}}, Edge{Key: key, AtClient: Tally{Allowed: 1}}
	refused.Client = agent
	scraped := observed
	scraped.Client, scraped.Port = anyNode, 9000
	tunnel.Client, tunnel.Server = agent, End{Kind: identity.World, Addr: netip.MustParseAddr("203.0.113.1")}

	for _, tt := range []struct {
		name, namespace, label string
		edges                  []Edge
		options                Options
		admitted               bool
	}{
		{"GKE", "kube-system", "k8s-app", []Edge{registered}, Options{}, true},
		{"AKS", "kube-system", "app", []Edge{registered}, Options{}, true},
		{"an observed call", "kube-system", "app", []Edge{observed}, Options{}, true},
		{"a NetworkPolicy", "kube-system", "app", []Edge{registered}, Options{Format: Kubernetes}, true},
		{"the agent gets a policy", "kube-system", "app", []Edge{registered, tunnel}, Options{}, true},
		{"the label in another namespace", "team", "app", []Edge{registered}, Options{}, false},
		{"refused in review", "kube-system", "app", []Edge{registered, refused}, Options{}, false},
		{"only observed calls", "kube-system", "app", []Edge{observed}, Options{ObservedOnly: true}, false},
	} {
		ix := identity.NewIndex("n1")
		client, server := netip.MustParseAddr("198.51.100.1"), netip.MustParseAddr("198.51.100.2")
		ix.Upsert(identity.Workload{ID: "agent", Namespace: tt.namespace, Name: "agent-1", Service: identity.Service{Namespace: tt.namespace, Name: "agent"},
			Labels: identity.Labels{tt.label: "konnectivity-agent"}, Addrs: []netip.Addr{client}, Local: true, Source: identity.SourceCNI})
		ix.Upsert(identity.Workload{ID: "hook", Namespace: "shop", Name: "hook-1", Service: hook.Service,
			Labels: identity.Labels{"app": "hook"}, Addrs: []netip.Addr{server}, Local: true, Source: identity.SourceCNI})
		ix.SetServices([]identity.KubeService{{Namespace: "default", Name: "kubernetes",
			Endpoints: []identity.Endpoint{{Addr: netip.MustParseAddr("192.0.2.1"), Protocol: identity.TCP, Port: 443}}}})
		v := ix.View()

		var policies []policy.Policy
		shown := false
		for _, s := range Suggest(append(tt.edges, scraped), v, tt.options) {
			if s.Policy != nil {
				policies = append(policies, *s.Policy)
			}
			shown = shown || slices.ContainsFunc(s.Rules, func(r api.ProposedRule) bool { return r.Reason == throughAgent.name })
		}
		set, err := policy.NewSet(policies...)
		if err != nil {
			t.Fatal(err)
		}
		verdict := set.Evaluate(v, policy.Connection{Client: v.Peer(client), Server: v.Peer(server), Protocol: identity.TCP, Port: 9443}).Verdict
		if (verdict == policy.Allow) != tt.admitted || shown != tt.admitted {
			t.Errorf("%s: got %v, shown: %t; want admitted and shown: %t", tt.name, verdict, shown, tt.admitted)
		}
	}
}
