package shadow_test

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestRefusedEdgeDoesNotBlockPromotion verifies that an edge that a shadow would deny is an obstacle to its promotion,
// unless a review has refused the edge.
func TestRefusedEdgeDoesNotBlockPromotion(t *testing.T) {
	now := time.Now()
	n := nodetest.New(t, t.TempDir(), &now)
	const isolate = "{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: web, namespace: shop},\n" +
		" spec: {podSelector: {matchLabels: {app: web}}, policyTypes: [Egress]}}"
	if _, err := n.Query.Apply(t.Context(), api.ApplyRequest{Shadow: true, Files: []api.File{{Name: "web.yaml", Data: isolate}}}); err != nil {
		t.Fatal(err)
	}
	now = now.Add(time.Minute)
	n.Observer.HandleRecord("web-1", flow.Record{Time: now, Workload: "web-1", Event: flow.NewConnection, Direction: policy.Egress,
		Verdict: policy.Allow, Count: 1, Protocol: identity.TCP, Port: 443,
		Client: netip.MustParseAddr("10.88.0.2"), Server: netip.MustParseAddr("198.51.100.7")})
	shadows := []store.PolicyRef{{Key: policy.Key{Kind: policy.KindPolicy, Namespace: "shop", Name: "web"}, Shadow: true}}
	for _, refused := range []bool{false, true} {
		if refused {
			n.Observer.Graph.Decide(n.Observer.Edges()[0].Key, flow.Decision{At: now})
		}
		n.Shadows.PreparePromotion(t.Context())
		_, missing, err := n.Shadows.CheckPromotion(n.Desired.Snapshot().Policies, shadows, 1)
		if err != nil || strings.Contains(strings.Join(missing, "; "), "it would deny shop/web") == refused {
			t.Errorf("refused %t: missing %q, %v", refused, missing, err)
		}
	}
}
