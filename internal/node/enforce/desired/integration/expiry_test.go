package desired_test

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/node"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// webReachesCart is what policy says of it.
func webReachesCart(d *node.Node) policy.Verdict {
	view := d.Index.View()
	return d.Desired.Snapshot().Policies.Set.Evaluate(view, policy.Connection{Client: resolve.PodPeer(view.Find("shop", "web-1")), Server: resolve.PodPeer(view.Find("shop", "cart-1")),
		Protocol: identity.TCP, Port: 8080}).Verdict
}

// expiryAlerts stops the dispatcher and returns its alerts.
func expiryAlerts(t *testing.T, d *node.Node) []alert.Alert {
	t.Helper()
	life, end := context.WithCancel(t.Context())
	end()
	d.Alerts.Run(life) // sends what is queued, and returns
	raw, err := d.Alerting.Alerts(t.Context(), string(alert.Expired), 0)
	if err != nil {
		t.Fatal(err)
	}
	var out []alert.Alert
	for _, r := range raw {
		var a alert.Alert
		if err := json.Unmarshal(r, &a); err != nil {
			t.Fatal(err)
		}
		out = append(out, a)
	}
	return out
}

const untilNoon = `
apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata: {name: cart, namespace: shop}
spec:
  podSelector: {matchLabels: {app: cart}}
  ingress:
  - name: migration
    from: [{podSelector: {matchLabels: {app: web}}}]
    expires: 2026-03-02T12:00:00Z
`

// TestExpiryAndClock verifies that the active policies follow the current time, however the clock got there, and that
// an expiry is reported once, even across a restart.
func TestExpiryAndClock(t *testing.T) {
	dir := t.TempDir()
	morning := time.Date(2026, 3, 2, 8, 0, 0, 0, time.UTC)
	now := morning
	d := nodetest.New(t, dir, &now)
	if _, err := d.Query.Apply(t.Context(), api.ApplyRequest{Files: []api.File{{Name: "cart.yaml", Data: untilNoon}}}); err != nil {
		t.Fatal(err)
	}
	check := func(when string, at time.Time, want policy.Verdict) {
		t.Helper()
		now = at
		desired.ExpireRules(d.Desired, t.Context())
		if got := webReachesCart(d); got != want {
			t.Errorf("%s: %v, want %v", when, got, want)
		}
	}
	check("before", morning.Add(3*time.Hour), policy.Allow)
	status, err := d.Query.Status(t.Context())
	if err != nil || len(status.Expiring) != 1 || status.Expiring[0] != "rule shop/cart ingress[0] (migration) of Policy shop/cart expires in 1h0m0s, at 2026-03-02T12:00:00Z" {
		t.Errorf("status: %q, %v", status.Expiring, err)
	}
	check("at the very time", morning.Add(4*time.Hour), policy.Deny)
	check("the clock was set back", morning.Add(time.Hour), policy.Allow)
	check("the clock jumped ahead", morning.Add(1000*time.Hour), policy.Deny)
	check("the clock came back", morning.Add(5*time.Hour), policy.Deny)
	list, err := d.Query.Policies(t.Context())
	if err != nil || list[0].Expires != nil || len(list[0].Expired) != 1 || list[0].Expired[0] != "shop/cart ingress[0] (migration)" {
		t.Errorf("policies: %+v, %v", list, err)
	}
	alerts := expiryAlerts(t, d)
	if len(alerts) == 0 || alerts[0].Severity != alert.Low || alerts[0].Reason != "rule shop/cart ingress[0] (migration) of Policy shop/cart expired at 2026-03-02T12:00:00Z: traffic that only this rule allowed is denied now" {
		t.Errorf("alerts: %+v", alerts)
	}

	// A machine that starts with a clock in the past: the newest generation's time counts.
	if _, err := d.Query.Apply(t.Context(), api.ApplyRequest{Files: []api.File{{Name: "b.yaml", Data: fixture.Allowing("b", "nobody").Data}}}); err != nil {
		t.Fatal(err)
	}
	if err := d.Store.Close(); err != nil {
		t.Fatal(err)
	}
	now = time.Unix(0, 0)
	d = nodetest.New(t, dir, &now)
	if got := webReachesCart(d); got != policy.Deny {
		t.Errorf("with a clock in the past: %v", got)
	}
	desired.ExpireRules(d.Desired, t.Context())
	if status, err := d.Query.Status(t.Context()); err != nil || !strings.Contains(strings.Join(status.Warnings, "\n"), "behind the newest change of policies") {
		t.Errorf("warnings %q, %v", status.Warnings, err)
	}
	if alerts := expiryAlerts(t, d); len(alerts) != 0 {
		t.Errorf("told again: %+v", alerts)
	}
}

// TestExpiredWhileDown verifies that the next daemon reports a policy that expired while none ran.
func TestExpiredWhileDown(t *testing.T) {
	dir := t.TempDir()
	now := time.Date(2026, 3, 2, 8, 0, 0, 0, time.UTC)
	d := nodetest.New(t, dir, &now)
	if _, err := d.Query.Apply(t.Context(), api.ApplyRequest{Files: []api.File{{Name: "cart.yaml", Data: untilNoon}}}); err != nil {
		t.Fatal(err)
	}
	for i := range 2 {
		if err := d.Store.Close(); err != nil {
			t.Fatal(err)
		}
		now = now.Add(10 * time.Hour)
		d = nodetest.New(t, dir, &now)
		if got := webReachesCart(d); got != policy.Deny {
			t.Errorf("after the start: %v", got)
		}
		desired.ExpireRules(d.Desired, t.Context())
		if alerts := expiryAlerts(t, d); len(alerts) != 1-i {
			t.Errorf("start %d: %+v", i, alerts)
		}
	}
}
