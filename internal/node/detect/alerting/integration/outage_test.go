package alerting_test

import (
	"crypto/ed25519"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/node"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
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
		if a.Kind != alert.DeniedBy || strings.Contains(a.Advice, "bulkhead undo") != worked || (a.Severity != alert.Low) != worked {
			t.Errorf("worked %t: %s %s, advice %q", worked, a.Severity, a.Kind, a.Advice)
		}
		if e := a.Details.Edges[0]; worked && e.Until != e.Change+" (to undo it: bulkhead undo 1)" {
			t.Errorf("change %q, until %q", e.Change, e.Until)
		}
	}
}

// TestOutageAfterFurtherChanges verifies that an alert names the change that cut an edge, although others followed
// before its next use, and that it does not advise a rollback for an edge that was refused in review.
func TestOutageAfterFurtherChanges(t *testing.T) {
	for _, refused := range []bool{false, true} {
		now := time.Now()
		n := nodetest.New(t, t.TempDir(), &now)
		n.Alerts.List.Now = func() time.Time { return now }
		n.Health.SetUnready("")
		r := flow.Record{Time: now, Workload: "web-1", Event: flow.NewConnection, Direction: policy.Egress, Verdict: policy.Allow, Count: 1,
			Client: netip.MustParseAddr("10.88.0.2"), Server: netip.MustParseAddr("198.51.100.7"), Protocol: identity.TCP, Port: 443}
		n.Observer.HandleRecord("web-1", r)
		if refused {
			n.Observer.Graph.Decide(n.Observer.Edges()[0].Key, flow.Decision{At: now})
		}
		for _, app := range []string{"other", "web", "cart"} {
			now = now.Add(time.Hour)
			text := "{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: " + app + ", namespace: shop},\n" +
				" spec: {podSelector: {matchLabels: {app: " + app + "}}, policyTypes: [Egress]}}"
			if _, err := n.Query.Apply(t.Context(), api.ApplyRequest{Mode: "enforce", Files: []api.File{{Name: app + ".yaml", Data: text}}}); err != nil {
				t.Fatal(err)
			}
		}
		r.Time, r.Event, r.Verdict = now, flow.Denied, policy.Deny
		n.Observer.HandleRecord("web-1", r)
		if got := sentences(n, &now); len(got) != 1 {
			t.Fatalf("refused %t: alerts %q", refused, got)
		}
		if advice := n.Alerts.List.List()[0].Advice; strings.Contains(advice, "bulkhead undo") == refused || !refused && !strings.Contains(advice, "undo 2") {
			t.Errorf("refused %t: advice %q", refused, advice)
		}
	}
}

// TestOutageAdvisesOnlyWorkingUndo verifies that an alert names an undo only while that command accepts it.
func TestOutageAdvisesOnlyWorkingUndo(t *testing.T) {
	for _, steps := range []string{"call conflict revert", "conflict call revert", "call pending confirm"} {
		t.Run(steps, func(t *testing.T) {
			now := time.Now()
			n := nodetest.New(t, t.TempDir(), &now)
			n.Alerts.List.Now = func() time.Time { return now }
			n.Health.SetUnready("")
			r := flow.Record{Time: now, Workload: "web-1", Event: flow.NewConnection, Direction: policy.Egress, Verdict: policy.Allow, Count: 1,
				Client: netip.MustParseAddr("10.88.0.2"), Server: netip.MustParseAddr("198.51.100.7"), Protocol: identity.TCP, Port: 443}
			n.Observer.HandleRecord("web-1", r)
			isolate := func(name, types string) []api.File {
				return []api.File{{Name: name + ".yaml", Data: "{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: " + name +
					", namespace: shop}, spec: {podSelector: {}, policyTypes: [" + types + "]}}"}}
			}
			requests := map[string]api.ApplyRequest{
				"cut":      {Mode: "enforce", Files: isolate("web", "Egress")},
				"conflict": {Files: isolate("web", "Ingress, Egress")},
				"revert":   {Do: api.DoUndo, Change: 2},
				"pending":  {Files: isolate("other", "Ingress"), ConfirmWithin: "1h"},
			}

			works, called := true, false
			for step := range strings.FieldsSeq("cut " + steps) {
				now = now.Add(10 * time.Second)
				var err error
				switch step {
				case "call":
					r.Time, r.Event, r.Verdict, called = now, flow.Denied, policy.Deny, true
					n.Observer.HandleRecord("web-1", r)
					sentences(n, &now)
					if sent := n.Alerts.List.List()[0].Advice; strings.Contains(sent, "undo 1") != works {
						t.Errorf("the undo works: %t; the notification advises %q", works, sent)
					}
				case "confirm":
					_, err = n.Desired.Confirm(t.Context(), api.ConfirmRequest{})
					works = true
				default:
					_, err = n.Query.Apply(t.Context(), requests[step])
					works = step == "cut" || step == "revert"
				}
				if err != nil {
					t.Fatal(step, err)
				}
				if !called {
					continue
				}

				list, err := n.Alerting.Alerts(t.Context(), string(alert.DeniedBy), 0)
				if err != nil || len(list) != 1 {
					t.Fatalf("after %s: alerts %s, %v", step, list, err)
				}
				text := string(list[0])
				if strings.Contains(text, "undo 1") != works || strings.Contains(text, `"purpose":"undo"`) != works ||
					!strings.Contains(text, "passed until change 1") {
					t.Errorf("after %s, the undo works: %t; got %s", step, works, text)
				}
			}
		})
	}
}

// TestOutageWithinOneChange verifies that an alert names the change in the Kubernetes API that cut an edge, whichever
// changes preceded it within the period in which they count as one.
func TestOutageWithinOneChange(t *testing.T) {
	for _, tt := range []struct{ steps, want string }{
		{"enforce call web", "a change of policies"},
		{"enforce other call web", "a change of policies"},
		{"enforce call web other", "a change of policies"},
		{"call web enforce", "a change of mode labels"},
	} {
		t.Run(tt.steps, func(t *testing.T) {
			now := time.Now()
			n := nodetest.New(t, t.TempDir(), &now)
			n.Alerts.List.Now = func() time.Time { return now }
			n.Health.SetUnready("")
			call := func(event flow.Event, verdict policy.Verdict) {
				n.Observer.HandleRecord("web-1", flow.Record{Time: now, Workload: "web-1", Event: event, Direction: policy.Egress, Verdict: verdict, Count: 1,
					Client: netip.MustParseAddr("10.88.0.2"), Server: netip.MustParseAddr("198.51.100.7"), Protocol: identity.TCP, Port: 443})
			}
			for step := range strings.FieldsSeq(tt.steps) {
				if step == "call" {
					call(flow.NewConnection, policy.Allow)
				} else if _, err := n.Desired.Mirror(func(p *desired.Plan) { mirrorStep(t, p, step, n.Desired.PlanOptions()) }); err != nil {
					t.Fatal(err)
				}
				now = now.Add(5 * time.Second)
			}
			call(flow.Denied, policy.Deny)
			sentences(n, &now)
			list := n.Alerts.List.List()
			i := slices.IndexFunc(list, func(a alert.Alert) bool { return a.Kind == alert.DeniedBy })
			if i < 0 || !strings.HasPrefix(list[i].Details.Cause, tt.want) {
				t.Errorf("want a denial that was caused by %s, got %+v", tt.want, list)
			}
		})
	}
}

// mirrorStep labels the namespace shop with "enforce", or isolates the egress of the named app.
func mirrorStep(t *testing.T, p *desired.Plan, step string, options *change.Options) {
	if step == "enforce" {
		if err := p.SetLabels("shop", map[string]string{"": step}, options); err != nil {
			t.Fatal(err)
		}
		return
	}
	list, err := policy.Parse("object", []byte("{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: "+step+", namespace: shop},\n"+
		" spec: {podSelector: {matchLabels: {app: "+step+"}}, policyTypes: [Egress]}}"))
	if err != nil {
		t.Fatal(err)
	}
	p.Wanted[store.PolicyRefOf(&list[0])] = desired.Policy{Policy: list[0], From: store.SourceKubernetes, Applied: p.At}
}

func TestEndOfEmergencyIsNotToBeUndone(t *testing.T) {
	now := time.Now()
	n := nodetest.New(t, t.TempDir(), &now)
	n.Alerts.List.Now = func() time.Time { return now }
	n.Health.SetUnready("")
	apply := func(r api.ApplyRequest) {
		now = now.Add(time.Hour)
		if _, err := n.Query.Apply(t.Context(), r); err != nil {
			t.Fatal(err)
		}
	}
	call := func(event flow.Event, verdict policy.Verdict) {
		n.Observer.HandleRecord("web-1", flow.Record{Time: now, Workload: "web-1", Event: event, Direction: policy.Egress, Verdict: verdict, Count: 1,
			Client: netip.MustParseAddr("10.88.0.2"), Server: netip.MustParseAddr("198.51.100.7"), Protocol: identity.TCP, Port: 443})
	}
	const isolate = "{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: web, namespace: shop}, spec: {podSelector: {}, policyTypes: [Egress]}}"
	call(flow.NewConnection, policy.Allow)
	apply(api.ApplyRequest{Mode: "enforce", Files: []api.File{{Name: "web.yaml", Data: isolate}}})
	apply(api.ApplyRequest{Mode: "learn", Services: []string{"*"}})
	apply(api.ApplyRequest{Do: api.DoLift})
	call(flow.Denied, policy.Deny)

	sentences(n, &now)
	if advice := n.Alerts.List.List()[0].Advice; !strings.Contains(advice, "the end of the emergency switch") || strings.Contains(advice, "undo") {
		t.Errorf("got the advice %q, want one that names the end of the switch and no undo", advice)
	}
}

// changeTo applies a version of one policy.
func changeTo(t *testing.T, n *node.Node, types string) {
	t.Helper()
	text := "{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: web, namespace: shop}, " +
		"spec: {podSelector: {}, policyTypes: [" + types + "]}}"
	if _, err := n.Query.Apply(t.Context(), api.ApplyRequest{Files: []api.File{{Name: "web.yaml", Data: text}}}); err != nil {
		t.Fatal(err)
	}
}

// TestRefusedUndoIsRarelyTried verifies that a lasting refusal does not cost a plan every second.
func TestRefusedUndoIsRarelyTried(t *testing.T) {
	now := time.Now()
	n := nodetest.New(t, t.TempDir(), &now)
	n.Health.SetUnready("")
	changeTo(t, n, "Egress")
	changeTo(t, n, "Ingress, Egress")

	cost := func(pause time.Duration) float64 {
		return testing.AllocsPerRun(10, func() {
			now = now.Add(pause)
			_, _ = n.Alerting.Alerts(t.Context(), "", 0)
		})
	}
	if atOnce, later := cost(0), cost(2*time.Second); later > 2*atOnce+50 {
		t.Errorf("a listing allocates %v times, but %v times after a pause", atOnce, later)
	}
}

// TestDryRunIsNoUnsignedChange verifies that trying an undo for the advice does not report it as accepted.
func TestDryRunIsNoUnsignedChange(t *testing.T) {
	now := time.Now()
	n := nodetest.New(t, t.TempDir(), &now)
	n.Health.SetUnready("")
	changeTo(t, n, "Egress")

	// A member cannot commit without gossip, so it only lends its rules for signatures, and gets their alerts.
	member := nodetest.Create(t, t.TempDir(), func() time.Time { return now }, func(c *config.Config) {
		c.Cluster = &config.Cluster{Unsigned: config.UnsignedAlert, Trust: []config.PublicKey{make([]byte, ed25519.PublicKeySize)}}
	})
	member.Alerts.List.Now = func() time.Time { return now }
	n.Desired.Signing = member.Desired.Signing

	if _, err := n.Alerting.Alerts(t.Context(), "", 0); err != nil {
		t.Fatal(err)
	}
	if got := sentences(member, &now); len(got) > 0 {
		t.Errorf("listing the alerts raised %q", got)
	}
	changeTo(t, n, "Ingress")
	if len(sentences(member, &now)) == 0 {
		t.Error("an unsigned change raised no alert")
	}
}
