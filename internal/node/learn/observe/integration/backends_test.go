package observe_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/observe"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestCallToService verifies that a call is not attributed to unready or denied backends, and that a call to an empty
// Service is not passed on for alerting.
func TestCallToService(t *testing.T) {
	now, vip := time.Now(), netip.MustParseAddr("10.96.0.1")
	n := nodetest.New(t, t.TempDir(), &now)
	n.Health.SetUnready("")
	reported := 0
	n.Observer.Connect(observe.Hooks{Cluster: n.Cluster, History: n.History, Counted: n.Shadows.Count, Report: func(alert.Case, policy.Connection) { reported++ }})
	n.Index.SetServices([]identity.KubeService{{Namespace: "shop", Name: "front", Selector: identity.Labels{"app": "api"},
		Addrs: []netip.Addr{vip}, Ports: []identity.ServicePort{{Port: 80}}}})
	for i, name := range []string{"job", "next", "stable"} {
		n.Index.Upsert(identity.Workload{ID: name, Namespace: "shop", Name: name, Service: identity.Service{Namespace: "shop", Name: name}, Unready: name == "job",
			Labels: identity.Labels{"app": "api", "track": name}, Addrs: []netip.Addr{netip.AddrFrom4([4]byte{10, 88, 1, byte(1 + i)})}})
	}
	const denyNext = `{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: web, namespace: shop},
 spec: {podSelector: {}, egress: [{action: Deny, to: [{podSelector: {matchLabels: {track: next}}}]}]}}`
	if _, err := n.Query.Apply(t.Context(), api.ApplyRequest{Mode: "enforce", Files: []api.File{{Name: "web.yaml", Data: denyNext}}}); err != nil {
		t.Fatal(err)
	}
	call := flow.Record{Time: now, Workload: "web-1", Event: flow.NewConnection, Direction: policy.Egress, Verdict: policy.Allow, Count: 1,
		Client: netip.MustParseAddr("10.88.0.2"), Server: vip, Protocol: identity.TCP, Port: 80}
	n.Observer.HandleRecord("web-1", call)
	if edges := n.Observer.Graph.Edges(); len(edges) != 1 || edges[0].Server.Service.Name != "stable" || reported != 1 {
		t.Errorf("%d reports, edges %+v; want one of each, to stable", reported, edges)
	}
	n.Index.Withdraw("next", identity.SourceCNI)
	n.Index.Withdraw("stable", identity.SourceCNI)
	if n.Observer.HandleRecord("web-1", call); reported != 1 {
		t.Error("a call to a Service without ready pods was reported")
	}
}

// A reply can outlast its client's socket, and its request can precede the rules.
func TestReplyOfAServiceIsNoCall(t *testing.T) {
	now, vip, resolver := time.Now(), netip.MustParseAddr("10.96.0.1"), netip.MustParseAddr("192.0.2.53")
	receiver := netip.MustParseAddr("10.88.1.1")
	for _, tt := range []struct {
		source netip.AddrPort
		calls  int
	}{
		{netip.AddrPortFrom(vip, 123), 0},
		{netip.AddrPortFrom(resolver, 53), 0},
		{netip.AddrPortFrom(resolver, 123), 1},
	} {
		n := nodetest.New(t, t.TempDir(), &now)
		n.Health.SetUnready("")
		n.Index.SetServices([]identity.KubeService{{Namespace: "shop", Name: "clock", Selector: identity.Labels{"app": "clock"},
			Addrs: []netip.Addr{vip}, Ports: []identity.ServicePort{{Protocol: identity.UDP, Port: 123}}}})
		n.Index.Upsert(identity.Workload{ID: "web", Namespace: "shop", Name: "web", Service: identity.Service{Namespace: "shop", Name: "web"},
			Addrs: []netip.Addr{receiver}, Resolvers: []netip.Addr{resolver}})

		n.Observer.HandleRecord("web", flow.Record{Time: now, Event: flow.NewConnection, Direction: policy.Ingress, Verdict: policy.Allow, Count: 1,
			Client: tt.source.Addr(), ClientPort: tt.source.Port(), Server: receiver, Protocol: identity.UDP, Port: 51195})
		if edges := n.Observer.Graph.Edges(); len(edges) != tt.calls {
			t.Errorf("from %s: got the calls %+v, want %d", tt.source, edges, tt.calls)
		}
	}
}
