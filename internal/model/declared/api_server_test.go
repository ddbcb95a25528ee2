package declared

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

// A webhook whose pod moves to another node is still called.
func TestWebhookBetweenTwoPods(t *testing.T) {
	hook, other := identity.Service{Namespace: "shop", Name: "hook"}, identity.Service{Namespace: "shop", Name: "other"}
	numbered, named := identity.ServicePort{Port: 443, Target: 9443}, identity.ServicePort{Port: 443, TargetName: "https"}
	now := time.Now()
	for _, tt := range []struct {
		name           string
		port           identity.ServicePort
		ended, pending bool
	}{
		{name: "no pod was seen", port: numbered},
		{name: "its pod has ended", port: named, ended: true},
		{name: "the next pod is pending", port: named, pending: true},
	} {
		ix := identity.NewIndex("worker")
		ix.SetServices([]identity.KubeService{{Namespace: "shop", Name: "hook", Selector: identity.Labels{"app": "hook"},
			Addrs: []netip.Addr{netip.MustParseAddr("10.96.0.2")}, Ports: []identity.ServicePort{tt.port}}})
		for _, r := range []identity.Remembered{
			{Namespace: "shop", Name: "hook", Labels: identity.Labels{"app": "hook"}, Last: now.Add(-time.Hour)},
			{Namespace: "shop", Name: "legacy", Labels: identity.Labels{"app": "hook", "tier": "legacy"}, Last: now.Add(-48 * time.Hour)},
			{Namespace: "shop", Name: "other", Labels: identity.Labels{"app": "other"}, Last: now},
			{Namespace: "billing", Name: "hook", Labels: identity.Labels{"app": "hook"}, Last: now},
		} {
			ix.Hear(r)
		}
		pod := func(addrs ...netip.Addr) {
			ix.Upsert(identity.Workload{ID: "hook-1", Namespace: "shop", Name: "hook-1", Service: hook, Labels: identity.Labels{"app": "hook"},
				Addrs: addrs, Ports: []identity.ContainerPort{{Name: "https", Protocol: identity.TCP, Port: 9443}}, Source: identity.SourceKube})
			ix.View()
		}
		if tt.ended {
			pod(netip.MustParseAddr("10.1.0.2"))
			ix.Withdraw("hook-1", identity.SourceKube)
		}
		if tt.pending {
			pod()
		}

		edges := []flow.Edge{{Key: flow.Key{Client: podEnd(other), Server: podEnd(hook), Protocol: identity.TCP, Port: 80}, AtServer: flow.Tally{Allowed: 1}}}
		got := AddAPIServer(nil, edges, ix.View(), []Reference{{Service: hook, Port: 443}})
		want := flow.Key{Client: apiServer, Server: podEnd(hook), Protocol: identity.TCP, Port: 9443}
		if len(got) != 1 || got[0].Key != want {
			t.Errorf("%s: got %v, want only %v", tt.name, got, want)
		}
		p, err := flow.Propose(flow.Suggest(WithInferred(edges, got), ix.View(), flow.Options{}))
		if err != nil || !strings.Contains(p.YAML, "apiServer: true") {
			t.Errorf("%s: got %v and\n%s\nwant a rule for the API server", tt.name, err, p.YAML)
		}
	}
}

// TestAddAPIServer verifies that the policy of a webhook admits the API server wherever its pod ran.
func TestAddAPIServer(t *testing.T) {
	addr := netip.MustParseAddr
	hook := identity.Service{Namespace: "shop", Name: "hook"}
	probe := flow.Edge{Key: flow.Key{Client: flow.End{Kind: identity.Node}, Server: podEnd(hook), Protocol: identity.TCP, Port: 9443}, AtServer: flow.Tally{Allowed: 1}}
	probe.Servers.Items = []flow.Seen[flow.Member]{{What: flow.Member{Namespace: "shop", Name: "hook-1"}}}
	fromPod, refused := probe, probe
	fromPod.Client = podEnd(web)
	refused.Client, refused.AtServer, refused.Decision = apiServer, flow.Tally{}, flow.Decision{At: time.Now()}
	declared, throughService := probe, probe
	declared.Port = 8081
	throughService.Port = 8081
	throughService.Addrs.Items = []flow.Seen[netip.Addr]{{What: addr("10.1.0.1")}}
	registered := []Reference{{Service: hook, Port: 443}}
	for _, tt := range []struct {
		name, node string
		edges      []flow.Edge
		hooks      []Reference
		want       bool
	}{
		{"registered", "worker", []flow.Edge{probe}, registered, true},
		{"called on the node of the API server", "control", []flow.Edge{probe}, nil, true},
		{"a declared probe on the node of the API server", "control", []flow.Edge{declared}, nil, false},
		{"a call through the Service to the port of a probe", "control", []flow.Edge{throughService}, nil, true},
		{"probed on another node", "worker", []flow.Edge{probe}, nil, false},
		{"probed, and called by a pod", "control", []flow.Edge{probe, fromPod}, nil, false},
		{"refused in review", "worker", []flow.Edge{probe, refused}, registered, false},
	} {
		ix := identity.NewIndex(tt.node)
		ix.SetNodeInfo("control", &identity.NodeInfo{Addrs: []netip.Addr{addr("192.0.2.1")}})
		ix.SetNodeInfo("worker", &identity.NodeInfo{Addrs: []netip.Addr{addr("192.0.2.2")}})
		ix.SetServices([]identity.KubeService{
			{Namespace: "default", Name: "kubernetes", Addrs: []netip.Addr{addr("10.96.0.1")}, Ports: []identity.ServicePort{{Protocol: identity.TCP, Port: 443}},
				Endpoints: []identity.Endpoint{{Addr: addr("192.0.2.1"), Protocol: identity.TCP, Port: 6443}}},
			{Namespace: "shop", Name: "hook", Selector: identity.Labels{"app": "hook"}, Addrs: []netip.Addr{addr("10.96.0.2")},
				Ports: []identity.ServicePort{{Protocol: identity.TCP, Port: 443, Target: 9443}, {Protocol: identity.TCP, Port: 8081}}},
		})
		ix.Upsert(identity.Workload{ID: "hook-1", Namespace: "shop", Name: "hook-1", Node: tt.node, Service: hook, Labels: identity.Labels{"app": "hook"},
			Addrs: []netip.Addr{addr("10.1.0.2")}, ProbePorts: []uint16{8081}, Local: true, Source: identity.SourceCNI})
		p, err := flow.Propose(flow.Suggest(WithInferred(tt.edges, AddAPIServer(nil, tt.edges, ix.View(), tt.hooks)), ix.View(), flow.Options{}))
		if err != nil || strings.Contains(p.YAML, "apiServer: true") != tt.want {
			t.Errorf("%s: want a rule for the API server: %t; got %v\n%s", tt.name, tt.want, err, p.YAML)
		}
	}
}
