package daemon

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// TestClusterSwitchIsNoEvidence verifies that a denied call that passes under the switch is held on a node at neither end.
func TestClusterSwitchIsNoEvidence(t *testing.T) {
	t.Parallel()
	l := newClusterLab(t, 3)
	a, b, c, cart, web := l.shop()
	const closed = `{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: cart, namespace: shop},
  spec: {podSelector: {matchLabels: {app: cart}}, policyTypes: [Ingress]}}`
	_, err := a.client.Apply(ctx, api.ApplyRequest{Files: []api.File{{Name: "cart.yaml", Data: closed}}, Mode: "enforce"})
	a.n.must(err)
	_, err = a.client.SetMode(ctx, api.ServiceMode{Service: "*", Mode: "learn"})
	a.n.must(err)
	for _, d := range []*process{b, c} {
		eventually(t, d.n.name+" has the policy and the switch", func() error {
			x, err := d.client.Explain(ctx, api.ExplainRequest{Client: "shop/web", Server: "shop/cart", Protocol: "TCP", Port: 8080})
			if err != nil || x.Policy != "deny" || x.Verdict != "allow" || x.Unconfirmed {
				return fmt.Errorf("%+v, %v", x, err)
			}
			return nil
		})
	}
	a.n.must(web.reaches(cart.v4, 8080))
	eventually(t, "the held edge", func() error {
		r, err := a.client.Review(ctx)
		if err != nil || len(r.Held) != 1 || r.Held[0].State != "held" || r.Held[0].Waiver != "switch" {
			return fmt.Errorf("%+v, %v", r, err)
		}
		return nil
	})
	if text, err := a.client.GenerateWith(ctx, api.GenerateRequest{}); err != nil || strings.Contains(text, "8080") {
		t.Errorf("generated (%v):\n%s", err, text)
	}
}
