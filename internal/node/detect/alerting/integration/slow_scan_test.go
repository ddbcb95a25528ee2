package alerting_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestAllowCoversOneStepOfScan verifies that an ID allows only its own step of a possible scan, unless others are named.
func TestAllowCoversOneStepOfScan(t *testing.T) {
	now := time.Now()
	n := nodetest.New(t, t.TempDir(), &now)
	n.Alerts.List.Now = func() time.Time { return now }
	step := func(port uint16, scan string) alert.Alert {
		n.Alerts.List.Add(alert.Alert{Kind: alert.NewEdge, Severity: alert.Medium, Verdict: policy.Allow, First: now, Last: now,
			Client: alert.Party{Service: "shop/web"}, Server: alert.Party{Service: "shop/cart"}, Protocol: identity.TCP, Port: port,
			Details: &alert.Details{Scan: scan}}, policy.Egress)
		now = now.Add(time.Hour)
		return n.Alerts.List.Due()[0]
	}
	id := step(81, "").ID
	second := step(82, id)
	if second.ID != id {
		t.Fatalf("the steps have the IDs %s and %s", id, second.ID)
	}
	for _, tt := range []struct {
		request api.AlertChangeRequest
		port    int
	}{
		{api.AlertChangeRequest{Allow: true, ID: id}, 81},
		{api.AlertChangeRequest{Allow: true, ID: second.Details.ClientID}, 82},
		{api.AlertChangeRequest{Allow: true, ID: id, Servers: []string{"shop/cart:TCP/82"}}, 82},
	} {
		change, err := n.Query.AlertChange(t.Context(), tt.request)
		if want := fmt.Sprint("shop/web → shop/cart TCP/", tt.port); err != nil || strings.Join(change.Learn, ", ") != want {
			t.Errorf("%+v: %+v, %v; want only %s", tt.request, change, err, want)
		}
	}
}
