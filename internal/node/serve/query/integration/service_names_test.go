package query_test

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestUnknownService checks that a service can be configured and queried before it is deployed.
func TestUnknownService(t *testing.T) {
	now, ctx := time.Now(), t.Context()
	d := nodetest.New(t, t.TempDir(), &now)
	if flows, err := d.Query.Flows(ctx, api.FlowQuery{Service: "shop/crat"}); err != nil || len(flows) > 0 {
		t.Errorf("flows: %v, %v", flows, err)
	}
	for _, r := range []api.GenerateRequest{{Service: "shop/crat"}, {Namespace: "later"}} {
		if text, err := d.Query.Generate(ctx, r); err != nil || strings.Contains(text, "kind:") {
			t.Errorf("generate %+v: %q, %v", r, text, err)
		}
	}
	const warning = "service shop/crat: not known; did you mean shop/cart?"
	if p, err := d.Query.Preview(ctx, api.ApplyRequest{Mode: "enforce", Services: []string{"shop/crat"}}); err != nil || !slices.Contains(p.Warnings, warning) {
		t.Errorf("preview: %q, %v", p.Warnings, err)
	}
	if m, err := d.Query.SetMode(ctx, api.ServiceMode{Service: "shop/crat", Mode: "enforce"}); err != nil || !slices.Contains(m.Warnings, warning) {
		t.Errorf("mode: %q, %v", m.Warnings, err)
	}
	if got := d.Desired.Snapshot().Modes.Of(identity.Service{Namespace: "shop", Name: "crat"}); got != policy.Enforce {
		t.Errorf("stored mode %v, want enforce", got)
	}
	r, err := d.Query.Apply(ctx, api.ApplyRequest{Files: []api.File{{Name: "later.yaml", Data: strings.ReplaceAll(fixture.CartOnly, "cart", "later")}}, Mode: "enforce", Services: []string{"shop/later"}})
	if err != nil || strings.Contains(strings.Join(r.Warnings, "\n"), "shop/later: not known") {
		t.Errorf("a service that a policy selects: %q, %v", r.Warnings, err)
	}
}

// TestApplicationName checks that the name from a service's application label selects it in queries.
func TestApplicationName(t *testing.T) {
	now, ctx := time.Now(), t.Context()
	d := nodetest.New(t, t.TempDir(), &now)
	for i, name := range []string{"reviews-v1", "reviews-v2"} {
		addr := netip.AddrFrom4([4]byte{10, 88, 0, byte(10 + i)})
		d.Index.Upsert(identity.Workload{ID: name, Namespace: "shop", Name: name + "-a", Service: identity.Service{Namespace: "shop", Name: name},
			Labels: identity.Labels{"app": "reviews", "role": name}, Addrs: []netip.Addr{addr}, Local: true, Source: identity.SourceCNI, Since: now})
		d.Observer.HandleRecord(name, flow.Record{Time: now, Workload: name, Event: flow.NewConnection, Direction: policy.Egress, Verdict: policy.Allow,
			Client: addr, Server: netip.MustParseAddr("10.88.0.3"), Protocol: identity.TCP, Port: 8080, Count: 1})
	}
	if flows, err := d.Query.Flows(ctx, api.FlowQuery{Service: "shop/reviews"}); err != nil || len(flows) != 2 {
		t.Errorf("flows: %v, %v; want those of both services", flows, err)
	}
	if text, err := d.Query.Generate(ctx, api.GenerateRequest{Service: "shop/reviews"}); err != nil || strings.Count(text, "name: reviews-v") != 2 {
		t.Errorf("generate: %v\n%s", err, text)
	}
	for _, ends := range [][2]string{{"shop/reviews", "shop/cart"}, {"shop/cart", "shop/reviews"}} {
		if x, err := d.Query.Explain(ctx, api.ExplainRequest{Client: ends[0], Server: ends[1], Protocol: "TCP", Port: 8080}); err != nil || x.Verdict != "allow" {
			t.Errorf("explain %v: %+v, %v", ends, x, err)
		}
	}
	modes, err := d.Query.Modes(ctx)
	if modes = slices.DeleteFunc(modes, func(m api.ServiceMode) bool { return m.Application != "shop/reviews" }); err != nil || len(modes) != 2 {
		t.Errorf("modes with the application: %+v, %v", modes, err)
	}
}

// TestPreviewWithoutPolicies checks the request that the CLI sends for an empty policy file.
func TestPreviewWithoutPolicies(t *testing.T) {
	now := time.Now()
	d := nodetest.New(t, t.TempDir(), &now)
	if _, err := d.Query.Apply(t.Context(), api.ApplyRequest{Files: []api.File{fixture.Allowing("cart", "web")}}); err != nil {
		t.Fatal(err)
	}
	for prune, removed := range map[bool]int{false: 0, true: 1} {
		if p, err := d.Query.Preview(t.Context(), api.ApplyRequest{Prune: prune}); err != nil || len(p.Removed) != removed {
			t.Errorf("prune=%v: removes %q, %v", prune, p.Removed, err)
		}
	}
}
