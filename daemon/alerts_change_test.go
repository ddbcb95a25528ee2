package daemon

import (
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestAllowAndBlock: what an alert offers does what it says, and no more.
func TestAllowAndBlock(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start("defaultMode: enforce")
	cart, web, friend := n.pod("cart-1"), n.pod("web-1"), n.pod("friend-1")
	d.add(cart, web, friend)
	cart.serve(8080)
	cart.serve(8081)
	n.must(web.reaches(cart.v4, 8080))
	eventually(t, "the edge works", func() error { return d.sees("shop/web shop/cart TCP/8080") })
	d.apply("", api.File{Name: "cart.yaml", Data: nobodyMayCallCart})
	if web.reaches(cart.v4, 8080) == nil {
		t.Fatal("web reaches cart")
	}
	reported := d.wantAlert(alert.DeniedBy, "about web", func(a alert.Alert) bool { return a.Client.Service == "shop/web" })
	id := reported.ID
	if !strings.HasPrefix(reported.Advice, "passed until change 1 on "+reported.Node+", ") || !strings.Contains(reported.Advice, " (to undo it: bulkhead undo 1); if this is expected") {
		t.Errorf("advice: %s", reported.Advice)
	}

	allow, err := d.client.AlertChange(ctx, api.AlertChangeRequest{ID: id, Allow: true})
	n.must(err)
	if len(allow.Rules) != 1 || allow.Rules[0].Direction != "ingress" || allow.Rules[0].Name != "cart" || len(allow.Learn)+len(allow.Notes) != 0 {
		t.Fatalf("to allow it: %+v", allow)
	}
	r := allow.Rules[0]
	all, err := d.client.Policies(ctx)
	n.must(err)
	text := all[slices.IndexFunc(all, func(p api.Policy) bool { return p.Name == "cart" })].YAML
	rules, err := policytext.ParseRules(policy.Ingress, r.YAML)
	n.must(err)
	text, err = policytext.Update(text, policy.Key(r.PolicyName), func(p *policy.Policy) { p.Spec.Ingress = append(p.Spec.Ingress, rules...) })
	n.must(err)
	if len(allow.Files) != 1 || allow.Files[0].Data != text {
		t.Errorf("files to apply: %q, want one with %q", allow.Files, text)
	}
	d.apply("", api.File{Name: "cart.yaml", Data: text})
	n.must(web.reaches(cart.v4, 8080))
	if web.reaches(cart.v4, 8081) == nil {
		t.Error("more is allowed than the alert was about")
	}
	d.wantAlert(alert.DeniedBy, "that comes again if port 8080 is denied again", func(a alert.Alert) bool {
		return slices.ContainsFunc(a.Details.Edges, func(e alert.Edge) bool { return e.Port == 8080 && !e.Passed.IsZero() })
	})

	block, err := d.client.AlertChange(ctx, api.AlertChangeRequest{ID: id, Servers: []string{"shop/cart"}})
	n.must(err)
	if len(block.Rules) != 1 || block.Rules[0].Direction != "" || !strings.Contains(block.Rules[0].YAML, "action: Deny") {
		t.Fatalf("to block it: %+v", block)
	}
	_, err = d.client.AlertChange(ctx, api.AlertChangeRequest{ID: id, Servers: []string{"shop/cart", "shop/crat"}})
	if !api.HasCode(err, api.NotFound) || !strings.Contains(err.Error(), "no connection to shop/crat; it has: shop/cart:TCP/8080") {
		t.Errorf("a misspelt server: %v", err)
	}
	d.apply("", api.File{Name: "block.yaml", Data: block.Rules[0].YAML})
	if web.reaches(cart.v4, 8080) == nil {
		t.Error("web still reaches cart, which the alert's rules block")
	}
	n.must(friend.reaches(cart.v4, 8080))
	again, err := d.client.AlertChange(ctx, api.AlertChangeRequest{ID: id, Allow: true, Servers: []string{"shop/cart"}})
	if err != nil || !slices.ContainsFunc(again.Notes, func(s string) bool {
		return strings.HasSuffix(s, "to unblock it: bulkhead allow shop/web shop/cart TCP/8080")
	}) {
		t.Errorf("to allow what was blocked: %+v, %v", again, err)
	}

	d.apply("", egressOnly("web", "cart"))
	if web.reaches(friend.v4, 8080) == nil {
		t.Error("web reaches friend")
	}
	id = d.wantAlert(alert.DeniedBy, "about friend, apart from the outage", func(a alert.Alert) bool {
		return a.ID != id && slices.ContainsFunc(a.Details.Edges, func(e alert.Edge) bool { return e.Server == "shop/friend" })
	}).ID
	_, err = d.client.MarkAlert(ctx, api.AlertMark{ID: id, Ack: true, Servers: []string{"shop/cart"}})
	n.must(err)
	if slices.ContainsFunc(d.alertsOf(alert.DeniedBy), func(a alert.Alert) bool { return !a.Details.Acked.IsZero() }) {
		t.Error("who allowed the connections to cart took notice of that to friend")
	}
	marked, err := d.client.MarkAlert(ctx, api.AlertMark{ID: id, Ack: true})
	if err != nil || marked.Alerts != 1 {
		t.Errorf("%+v, %v", marked, err)
	}
	for _, id := range []string{"nobody", ""} { // "" is the ClientID of most alerts
		if _, err := d.client.AlertChange(ctx, api.AlertChangeRequest{ID: id, Allow: true}); !api.HasCode(err, api.NotFound) {
			t.Errorf("change for alert %q: %v", id, err)
		}
		if _, err := d.client.MarkAlert(ctx, api.AlertMark{ID: id, Learn: true}); !api.HasCode(err, api.NotFound) {
			t.Errorf("mark alert %q: %v", id, err)
		}
	}
}
