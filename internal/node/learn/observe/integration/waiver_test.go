package observe_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

const cartFromWeb = `{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: cart, namespace: shop},
  spec: {podSelector: {matchLabels: {app: cart}}, policyTypes: [Ingress],
    ingress: [{from: [{podSelector: {matchLabels: {app: web}}}, {ipBlock: {cidr: 198.51.100.1/32}}], ports: [{port: 80}]}]}}`

// undecided returns a line for each edge that review lists without a decision.
func (s *scene) undecided() (lines []string) {
	s.t.Helper()
	review, err := s.Observer.Review(s.t.Context())
	if err != nil {
		s.t.Fatal(err)
	}
	for _, e := range slices.Concat(review.Held, review.Alerted, review.Denied) {
		if e.Decided == nil {
			lines = append(lines, fmt.Sprintf("%s %s → %s:%d %s %v", e.State, e.Client, e.Server, e.Port, e.Waiver, e.DeniedBy))
		}
	}
	return lines
}

// evidence returns the edges that generated policies include, with the addresses that they stand for.
func (s *scene) evidence() (lines []string) {
	for _, e := range s.Observer.Edges() {
		if !e.Allowed() {
			continue
		}
		line := e.Key.String()
		for _, a := range e.Addrs.Items {
			line += " " + a.What.String()
		}
		lines = append(lines, line)
	}
	return lines
}

func (s *scene) setSwitch() {
	if _, err := s.Query.SetMode(s.t.Context(), api.ServiceMode{Service: "*", Mode: "learn"}); err != nil {
		s.t.Fatal(err)
	}
}

// TestPolicyOutranksEvidence verifies that a connection without a permanent rule awaits a decision, whatever let it pass.
func TestPolicyOutranksEvidence(t *testing.T) {
	both := []flow.Record{egress(cart, 81), egress(cart, 81, atCart), egress(cart, 81, usage), egress(cart, 81, atCart, usage)}
	temporary := strings.Replace(webToCart, "egress: [", "egress: [{ports: [{port: 81}], expires: 2999-01-01}, ", 1)
	for _, tt := range []struct {
		name, mode, policy string
		emergency          bool
		records            []flow.Record
		want               string
	}{
		{"mode learn at the client", "learn", webToCart, false, both, "held shop/web → shop/cart:81 learn [shop/web]"},
		{"mode learn at the server", "learn", cartFromWeb, false, both, "held shop/web → shop/cart:81 learn [shop/cart]"},
		{"mode alert", "alert", webToCart, false, []flow.Record{egress(cart, 81, alerted), egress(cart, 81, atCart)},
			"alerted shop/web → shop/cart:81 alert [shop/web]"},
		{"the switch", "enforce", webToCart, true, both, "held shop/web → shop/cart:81 switch [shop/web]"},
		{"the switch after a denial", "enforce", webToCart, true, append([]flow.Record{egress(cart, 81, dropped)}, both...),
			"held shop/web → shop/cart:81 switch [shop/web]"},
		{"a server without rules", "enforce", cartFromWeb, false, both[:1], "held shop/web → shop/cart:81 no-rules [shop/cart]"},
		{"a client without rules", "enforce", webToCart, false, both[1:2], "held shop/web → shop/cart:81 no-rules [shop/web]"},
		{"a server that drops it", "enforce", cartFromWeb, false, []flow.Record{both[0], egress(cart, 81, atCart, dropped)},
			"denied shop/web → shop/cart:81  [shop/cart]"},
		{"a rule that expires", "enforce", temporary, false, both, "held shop/web → shop/cart:81 temporary-rule [shop/web]"},
		{"an outside client", "enforce", cartFromWeb, true, []flow.Record{egress(cart, 80, atCart, from(outside))},
			"held 198.51.100.7 → shop/cart:80 switch [shop/cart]"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := newScene(t)
			s.apply(tt.mode, tt.policy)
			s.handle(egress(cart, 80), egress(cart, 80, atCart), egress(cart, 80, atCart, from("198.51.100.1")))
			before := s.evidence()
			if tt.emergency {
				s.setSwitch()
			}
			s.handle(tt.records...)
			if got := s.undecided(); !slices.Equal(got, []string{tt.want}) {
				t.Errorf("review lists %q, want %q", got, tt.want)
			}
			if after := s.evidence(); len(before) != 2 || !slices.Equal(after, before) {
				t.Errorf("the evidence changed from %q to %q", before, after)
			}
		})
	}
}

// TestPermanentRuleEndsHold verifies that writing the rule by hand counts as the decision.
func TestPermanentRuleEndsHold(t *testing.T) {
	s := newScene(t)
	s.apply("learn", webToCart)
	s.handle(egress(cart, 81), egress(cart, 81, atCart))
	held := s.undecided()
	s.apply("learn", strings.Replace(webToCart, "{port: 80}", "{port: 81}", 1))
	if got := s.undecided(); len(held) != 1 || len(got) != 0 || len(s.evidence()) != 1 {
		t.Errorf("review listed %q and now %q; evidence %q", held, got, s.evidence())
	}
}

// TestReasonAfterPolicyIsDeleted verifies that review keeps a request, and does not blame a policy that is gone.
func TestReasonAfterPolicyIsDeleted(t *testing.T) {
	for mode, record := range map[string]flow.Record{"alert": egress(cart, 81, alerted), "learn": egress(cart, 81)} {
		s := newScene(t)
		s.apply(mode, webToCart)
		s.handle(record, egress(cart, 81, atCart))
		wantReason := func(want string) {
			t.Helper()
			review, err := s.Observer.Review(t.Context())
			if rows := slices.Concat(review.Held, review.Alerted); err != nil || len(rows) != 1 || rows[0].Reason != want {
				t.Errorf("mode %s: review lists %+v, %v; want the reason %q", mode, rows, err, want)
			}
		}
		wantReason("no policy of shop/web allows this call; it passed only because of mode " + mode)
		remove := api.ApplyRequest{Do: api.DoDelete, Files: []api.File{{Name: "policy.yaml", Data: webToCart}}}
		if _, err := s.Query.Apply(t.Context(), remove); err != nil {
			t.Fatal(err)
		}
		wantReason("a policy denied it when it was seen; no policy applies to it now")
	}
}

// The client's node may be down, so that only the server reports a call that the policies of both ends deny.
func TestReasonNamesTheEndThatDrops(t *testing.T) {
	for want, record := range map[string]flow.Record{"ingress": egress(cart, 81, atCart, dropped), "egress": egress(cart, 81, dropped)} {
		s := newScene(t)
		s.apply("enforce", webToCart+"\n---\n"+cartFromWeb)
		if want == "ingress" {
			if _, err := s.Query.SetMode(t.Context(), api.ServiceMode{Service: "shop/web", Mode: "alert"}); err != nil {
				t.Fatal(err)
			}
		}
		s.handle(record)
		review, err := s.Observer.Review(t.Context())
		if err != nil || len(review.Denied) != 1 || !strings.Contains(review.Denied[0].Reason, want) {
			t.Errorf("review lists %+v, %v; want a reason about %s", review.Denied, err, want)
		}
	}
}

// TestRequestsDoNotWidenEdges verifies that denied calls to many hosts leave an accepted host an edge of its own.
func TestRequestsDoNotWidenEdges(t *testing.T) {
	s := newScene(t)
	s.handle(egress("198.51.100.1", 443))
	s.apply("enforce", webToCart)
	s.handle(egress(outside, 443, dropped))
	accept := api.ReviewRequest{Decision: "accept", Client: "shop/web", Server: outside, Protocol: "TCP", Port: 443}
	if _, err := s.Observer.Decide(t.Context(), accept); err != nil {
		t.Fatal(err)
	}
	for i := range 100 {
		s.handle(egress(fmt.Sprint("203.0.113.", i+1), 443, dropped))
	}
	want := []string{"shop/web → 198.51.100.1 TCP/443", "shop/web → 198.51.100.7 TCP/443"}
	if got := s.evidence(); !slices.Equal(got, want) || len(s.Observer.Edges()) > 10 {
		t.Errorf("evidence %q among %d edges, want %q among at most 10", got, len(s.Observer.Edges()), want)
	}
	restored := flow.NewGraph(flow.Limits{})
	restored.Restore(s.Observer.Graph.Edges())
	if got := slices.DeleteFunc(restored.Edges(), func(e flow.Edge) bool { return !e.Allowed() }); len(got) != 2 || !got[0].Server.Addr.IsValid() {
		t.Errorf("evidence after a restart: %v", got)
	}
}

func TestOneOffClientIsHeld(t *testing.T) {
	app := identity.Service{Namespace: "shop", Name: "app"}
	composeRun := identity.Labels{"com.docker.compose.oneoff": "True"}
	for _, tt := range []struct {
		name     string
		workload identity.Workload
		held     bool
	}{
		{"kubectl run", identity.Workload{Labels: identity.Labels{"run": "debug"}}, true},
		{"docker compose run beside a service", identity.Workload{Service: app, Labels: composeRun}, true},
		{"docker compose run of a job", identity.Workload{Service: identity.Service{Namespace: "shop", Name: "job"}, Labels: composeRun}, false},
		{"docker run", identity.Workload{Labels: identity.Labels{identity.UnnamedLabel: "busybox"}}, true},
		{"a server", identity.Workload{Labels: identity.Labels{"run": "debug"}, Ports: []identity.ContainerPort{{Port: 80}}}, false},
		{"a controller's pod", identity.Workload{Labels: identity.Labels{"run": "debug"}, Ownership: identity.ByOwner}, false},
	} {
		s := newScene(t)
		s.Index.Upsert(identity.Workload{ID: "app", Namespace: "shop", Name: "app-1", Service: app, Addrs: []netip.Addr{netip.MustParseAddr("10.88.0.10")}})
		w := tt.workload
		w.ID = "debug"
		w.Namespace = "shop"
		w.Name = "debug"
		w.Addrs = []netip.Addr{netip.MustParseAddr("10.88.0.9")}
		w.Since = s.now
		s.Index.Upsert(w)
		s.now = time.Now().Add(time.Second) // the index has the real clock
		s.handle(egress(cart, 80, atCart, from("10.88.0.9")))
		s.Index.Withdraw(w.ID, w.Source)
		if got := s.undecided(); (len(got) == 1) != tt.held || (len(s.evidence()) == 0) != tt.held {
			t.Errorf("%s: review lists %q, evidence %q", tt.name, got, s.evidence())
		}
	}
}

// The network may drop a call before the rules of its server see it.
func TestUnansweredCallHasNotPassed(t *testing.T) {
	sent := []flow.Record{egress(cart, 81), egress(cart, 81, usage)}
	for name, tt := range map[string]struct {
		records []flow.Record
		want    []string
	}{
		"it never arrives":          {sent, nil},
		"an alert lets it leave":    {[]flow.Record{egress(cart, 81, alerted)}, nil},
		"the server drops it":       {append(sent, egress(cart, 81, atCart, dropped)), []string{"denied shop/web → shop/cart:81  [shop/cart]"}},
		"the server has lost rules": {append(sent, egress(cart, 81, atCart)), []string{"held shop/web → shop/cart:81 no-rules [shop/cart]"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScene(t)
			s.Observer.AssumeRules(s.Index.View().Workload("cart-1").Node)
			s.apply("enforce", cartFromWeb)
			s.handle(tt.records...)
			if got := s.undecided(); !slices.Equal(got, tt.want) || len(s.evidence()) > 0 {
				t.Errorf("got %q and the evidence %q, want only %q", got, s.evidence(), tt.want)
			}
		})
	}
}

func TestSwitchIsNoPeriodOfLearning(t *testing.T) {
	web := identity.Service{Namespace: "shop", Name: "web"}
	for mode, wantOpen := range map[string]bool{"learn": true, "alert": false, "enforce": false} {
		s := newScene(t)
		if _, err := s.Query.SetMode(t.Context(), api.ServiceMode{Service: web.String(), Mode: mode}); err != nil {
			t.Fatal(err)
		}
		s.setSwitch()
		s.handle(egress(cart, 80))
		if _, locked := s.Observer.Baseline.Locked(web); locked == wantOpen {
			t.Errorf("mode %s: under the switch, the baseline is locked: %t", mode, locked)
		}
	}
}
