package alerting_test

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestOutageOrIntruder verifies that only the denial of an edge that worked is an outage: it is never of low
// severity, is no scan, and comes with the advice to roll back.
func TestOutageOrIntruder(t *testing.T) {
	for _, worked := range []bool{true, false} {
		now := time.Now()
		n := nodetest.New(t, t.TempDir(), &now)
		n.Alerts.List.Now = func() time.Time { return now }
		n.Health.SetUnready("")
		ports := uint16(1)
		call := func(event flow.Event, verdict policy.Verdict) {
			now = now.Add(time.Minute)
			for port := range ports {
				n.Observer.HandleRecord("web-1", flow.Record{Time: now, Workload: "web-1", Event: event, Direction: policy.Egress, Verdict: verdict, Count: 1,
					Client: netip.MustParseAddr("10.88.0.2"), Server: netip.MustParseAddr("198.51.100.7"), Protocol: identity.TCP, Port: 8000 + port})
			}
		}
		if worked {
			ports = 6
			call(flow.NewConnection, policy.Allow)
		}
		const isolate = "apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: web, namespace: shop}\n" +
			"spec: {podSelector: {}, policyTypes: [Egress], severity: low}\n"
		if _, err := n.Query.Apply(t.Context(), api.ApplyRequest{Mode: "enforce", Files: []api.File{{Name: "web.yaml", Data: isolate}}}); err != nil {
			t.Fatal(err)
		}
		call(flow.Denied, policy.Deny)
		if got := sentences(n, &now); len(got) != 1 {
			t.Fatalf("worked %t: alerts %q", worked, got)
		}
		a := n.Alerts.List.List()[0]
		if a.Kind != alert.DeniedBy || strings.Contains(a.Advice, "policy rollback") != worked || (a.Severity != alert.Low) != worked {
			t.Errorf("worked %t: %s %s, advice %q", worked, a.Severity, a.Kind, a.Advice)
		}
	}
}
