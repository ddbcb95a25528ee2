package alerting_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestReevaluateWithQuarantines verifies that a connection that only a quarantine denies counts as allowed exactly while
// there is none.
func TestReevaluateWithQuarantines(t *testing.T) {
	now := time.Now()
	n := nodetest.New(t, t.TempDir(), &now)
	n.Alerts.List.Now = func() time.Time { return now }
	quarantine, err := state.QuarantineSet("shop", "a test")
	if err != nil {
		t.Fatal(err)
	}
	n.Desired.Quarantine("web-1", quarantine)
	n.Alerting.Reevaluate()
	n.Observer.HandleRecord("web-1", flow.Record{Time: now, Workload: "web-1", Event: flow.Denied, Direction: policy.Egress,
		Verdict: policy.Deny, Count: 1, Protocol: identity.TCP, Port: 443,
		Client: netip.MustParseAddr("10.88.0.2"), Server: netip.MustParseAddr("198.51.100.7")})
	if got := sentences(n, &now); len(got) != 1 {
		t.Fatalf("alerts %q, want one", got)
	}
	for _, set := range []*policy.Set{quarantine, nil, quarantine} {
		n.Desired.Quarantine("web-1", set)
		n.Alerting.Reevaluate()
		if e := n.Alerts.List.List()[0].Details.Edges[0]; e.Passed.IsZero() != (set != nil) {
			t.Errorf("quarantined %t: allowed since %v", set != nil, e.Passed)
		}
	}
}

// TestDropCountedAfterLift verifies that a drop which is read just after a lift does not put the blame on policy.
func TestDropCountedAfterLift(t *testing.T) {
	now := time.Now()
	n := nodetest.New(t, t.TempDir(), &now)
	n.Alerts.List.Now = func() time.Time { return now }
	quarantine, err := state.QuarantineSet("shop", "a test")
	if err != nil {
		t.Fatal(err)
	}
	drop := func(repeat bool) {
		now = now.Add(time.Second)
		n.Observer.HandleRecord("web-1", flow.Record{Time: now, Workload: "web-1", Event: flow.Denied, Direction: policy.Egress,
			Verdict: policy.Deny, Count: 1, Repeat: repeat, Protocol: identity.TCP, Port: 443,
			Client: netip.MustParseAddr("10.88.0.2"), Server: netip.MustParseAddr("198.51.100.7")})
		sentences(n, &now)
	}

	n.Desired.Quarantine("web-1", quarantine)
	n.Alerting.Reevaluate()
	drop(false)
	n.Desired.Quarantine("web-1", nil)
	drop(true)
	n.Alerting.Reevaluate()

	list := n.Alerts.List.List()
	if len(list) != 1 {
		t.Fatalf("got %d alerts, want one", len(list))
	}
	if e := list[0].Details.Edges[0]; e.Count != 2 || !e.Quarantined || e.Passed.IsZero() {
		t.Errorf("got %+v, want two connections that a quarantine blocked, of a call that passes now", e)
	}
}

// TestReevaluateWithOwnResolver verifies that a call to "dns" is evaluated for the resolver of its client, and not for that of
// another workload.
func TestReevaluateWithOwnResolver(t *testing.T) {
	now := time.Now()
	n := nodetest.New(t, t.TempDir(), &now)
	n.Alerts.List.Now = func() time.Time { return now }
	own, other := netip.MustParseAddr("192.0.2.53"), netip.MustParseAddr("192.0.2.1")
	for id, resolver := range map[string]netip.Addr{"web-1": own, "cart-1": other} {
		w := *n.Index.View().Workload(id)
		w.Resolvers = []netip.Addr{resolver}
		n.Index.Upsert(w)
	}
	deny := func(cidr string) {
		text := `{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: web, namespace: shop}, spec: {isolate: false,
  podSelector: {matchLabels: {app: web}}, egress: [{action: Deny, to: [{ipBlock: {cidr: ` + cidr + `}}]}]}}`
		if _, err := n.Query.Apply(t.Context(), api.ApplyRequest{Mode: "enforce", Files: []api.File{{Name: "web.yaml", Data: text}}}); err != nil {
			t.Fatal(err)
		}
		n.Alerting.Reevaluate()
	}

	deny("192.0.2.53/32")
	n.Observer.HandleRecord("web-1", flow.Record{Time: now, Workload: "web-1", Event: flow.Denied, Direction: policy.Egress,
		Verdict: policy.Deny, Count: 1, Protocol: identity.UDP, Port: 53, Client: netip.MustParseAddr("10.88.0.2"), Server: own})
	if got := sentences(n, &now); len(got) != 1 {
		t.Fatalf("alerts %q, want one", got)
	}
	deny("192.0.2.1/32")
	if e := n.Alerts.List.List()[0].Details.Edges[0]; e.Server != "dns" || e.Passed.IsZero() {
		t.Errorf("got %+v, want a call to dns that passes", e)
	}
}
