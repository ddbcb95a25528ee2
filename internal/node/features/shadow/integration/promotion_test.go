package shadow_test

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/lookups"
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

func TestShadowCountsDeniedLookups(t *testing.T) {
	now := time.Now()
	n := nodetest.New(t, t.TempDir(), &now)
	for i, names := range []string{"[a.example, b.example]", "[a.example]"} {
		text := "{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: web, namespace: shop},\n" +
			" spec: {podSelector: {matchLabels: {app: web}}, lookups: {names: " + names + "}}}"
		if _, err := n.Query.Apply(t.Context(), api.ApplyRequest{Shadow: i == 1, Files: []api.File{{Name: "web.yaml", Data: text}}}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := n.Query.Apply(t.Context(), api.ApplyRequest{Mode: "enforce", Services: []string{"shop/web"}}); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"b.example", "b.example", "already-denied.example"} {
		n.Observer.HandleLookup(lookups.Denied{Lookup: alert.Lookup{Workload: n.Index.View().Workload("web-1"), Name: name}, Queried: now})
	}

	counts, err := n.Shadows.Collect(t.Context(), api.AllNodes)
	if err != nil {
		t.Fatal(err)
	}
	ref := store.PolicyRef{Key: policy.Key{Kind: policy.KindPolicy, Namespace: "shop", Name: "web"}, Shadow: true}
	if _, denied, _ := counts.Totals(ref); denied != 2 {
		t.Errorf("the shadow would deny %d, want 2", denied)
	}
}
