package writers

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/folder"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// closedScene returns a scene whose first namespace allows nothing, and a call between two of its services.
func closedScene(t *testing.T) (*scene, call) {
	s := newScene(t, rand.New(rand.NewPCG(1, 1)), false)
	namespace, _, _ := strings.Cut(services[0], "/")
	closed := "{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: closed, namespace: " + namespace +
		"}, spec: {podSelector: {}, policyTypes: [Ingress, Egress]}}\n"
	_, err := s.Query.Apply(t.Context(), api.ApplyRequest{Files: []api.File{{Name: "closed.yaml", Data: closed}}})
	s.check(err)

	c := call{services[0], services[1], 8005}
	s.start(c)
	return s, c
}

func (s *scene) must(result any, args ...string) {
	s.t.Helper()
	if !s.succeeds(result, args...) {
		s.t.Fatal("got a refusal, want success")
	}
}

func (s *scene) expect(want string, c call) {
	s.t.Helper()
	var x api.Explanation
	if s.run(&x, c.args("explain")...); x.Policy != want {
		s.t.Errorf("%v: got %s, want %s", c, x.Policy, want)
	}
}

func TestUndoKeepsLaterNarrowAllow(t *testing.T) {
	a, b := services[0], services[1]
	for _, tt := range []struct {
		wide         string
		narrow, rest call
	}{
		{a + " " + b + " 8000-8100", call{a, b, 8005}, call{a, b, 8006}},
		{"world " + b + " 443", call{"198.51.100.7", b, 443}, call{"198.51.100.8", b, 443}},
		{a + " *.pay.example 443", call{a, "api.pay.example", 443}, call{a, "www.pay.example", 443}},
	} {
		s, _ := closedScene(t)
		var wide struct{ Undo string }
		s.must(&wide, strings.Fields("allow "+tt.wide)...)
		s.must(nil, tt.narrow.args("allow")...)
		var again api.Patch
		if s.must(&again, tt.narrow.args("allow")...); len(again.Edits) > 0 {
			t.Errorf("got the edits %v for a repeated command, want none", again.Edits)
		}

		s.must(nil, strings.Fields(wide.Undo)[1:]...)
		s.expect("allow", tt.narrow)
		s.expect("deny", tt.rest)
		s.must(nil, "undo")
		s.expect("deny", tt.narrow)
	}
}

func TestDenyListsObservedCalls(t *testing.T) {
	s, c := closedScene(t)
	s.must(nil, c.args("allow")...)
	s.observe(c, policy.Egress, policy.Allow)

	var got struct{ Breaks []api.PreviewRow }
	if s.must(&got, "deny", c.client, c.server, "8000-8100"); len(got.Breaks) != 1 || got.Breaks[0].Port != c.port {
		t.Errorf("got the breaks %+v, want %v", got.Breaks, c)
	}
}

func TestUndoneCallIsNotProposed(t *testing.T) {
	for _, deniedFirst := range []bool{false, true} {
		s, c := closedScene(t)
		expect := func(want bool) {
			t.Helper()
			text, err := s.Query.Generate(t.Context(), api.GenerateRequest{Service: c.client})
			if err != nil || strings.Contains(text, "port: 8005") != want {
				t.Fatalf("got %v and\n%s\nwant a rule for the call: %v", err, text, want)
			}
		}
		if deniedFirst {
			s.observe(c, policy.Egress, policy.Deny)
		}
		s.must(nil, c.args("allow")...)
		s.observe(c, policy.Egress, policy.Allow)
		expect(true)

		var undone api.ApplyResult
		s.must(&undone, "undo")
		expect(false)
		s.must(nil, "undo", fmt.Sprint(undone.Change))
		expect(true)
	}
}

func TestAlertCoversAllOutsideClients(t *testing.T) {
	s, c := closedScene(t)
	first, second := call{"198.51.100.7", c.server, 443}, call{"198.51.100.8", c.server, 443}
	for _, c := range []call{first, second} {
		now := time.Now()
		s.Alerts.Send(alert.Alert{
			Kind: alert.DeniedBy, Severity: alert.Medium, First: now, Last: now, Protocol: identity.TCP, Port: c.port,
			Client: alert.Party{Service: "world", Addr: netip.MustParseAddr(c.client)}, Server: alert.Party{Service: c.server},
		})
	}
	s.Alerts.Work()
	id := s.Alerts.List.Flush()[0].ID

	var p api.Patch
	s.must(&p, "allow", id, "from:"+first.client, "--dry-run")
	if len(p.Effect.Changes) != 1 || !strings.Contains(fmt.Sprint(p.Notes), second.client) {
		t.Errorf("got %+v and the notes %q, want one client, and a note on the other", p.Effect, p.Notes)
	}
	for _, verdict := range []string{"allow", "deny"} {
		s.must(nil, verdict, id, "--yes")
		s.expect(verdict, first)
		s.expect(verdict, second)
		s.expect("deny", call{"198.51.100.9", c.server, 443})
	}
}

// state returns the state of a call in the review, or "" if it is not listed.
func (s *scene) state(c call) string {
	s.t.Helper()
	review, err := s.Query.Review(s.t.Context())
	s.check(err)
	for _, e := range slices.Concat(review.Held, review.Denied, review.Alerted) {
		if e.Client == c.client && e.Server == c.server && e.Port == c.port {
			return e.State
		}
	}
	return ""
}

func (s *scene) expectState(want string, c call) {
	s.t.Helper()
	if got := s.state(c); got != want {
		s.t.Errorf("%v: got the state %q, want %q", c, got, want)
	}
}

// reversals are the ways to take back the next change. Each is prepared before that change.
var reversals = map[string]func(*scene) api.ApplyRequest{
	"undo":     func(*scene) api.ApplyRequest { return api.ApplyRequest{Do: api.DoUndo} },
	"rollback": func(*scene) api.ApplyRequest { return api.ApplyRequest{Do: api.DoRollback} },
	"earlier files": func(s *scene) api.ApplyRequest {
		r := api.ApplyRequest{Prune: true}
		for ref, p := range s.Desired.Snapshot().Policies.ByRef {
			r.Files = append(r.Files, api.File{Name: ref.String(), Data: p.Text})
		}
		return r
	},
}

func TestReversalWithdrawsDecision(t *testing.T) {
	for name, prepare := range reversals {
		for _, tt := range []struct {
			name    string
			allowed bool     // at first
			command []string // without the call or the alert
			byAlert bool
			decided string
			want    string
		}{
			{"allow", false, []string{"allow"}, false, "accepted", "denied"},
			{"allow ID", false, []string{"allow"}, true, "accepted", "denied"},
			{"alerts allow", false, []string{"alerts", "allow"}, true, "accepted", "denied"},
			{"deny", true, []string{"deny"}, false, "refused", "accepted"},
			{"alerts block", true, []string{"alerts", "block"}, true, "refused", "accepted"},
		} {
			t.Run(name+"/"+tt.name, func(t *testing.T) {
				s, c := closedScene(t)
				s.observe(c, policy.Egress, policy.Deny)
				args := c.args(tt.command[0])
				if tt.byAlert {
					args = append(slices.Clone(tt.command), s.alert(c), "--yes")
				}
				if tt.allowed {
					s.must(nil, c.args("allow")...)
				}
				request := prepare(s)
				generation := s.Desired.Snapshot().Generation

				s.must(nil, args...)
				s.expectState(tt.decided, c)
				if got := s.Desired.Snapshot().Generation - generation; got != 1 {
					t.Errorf("got %d changes, want 1", got)
				}
				_, err := s.Query.Apply(t.Context(), request)
				s.check(err)
				s.expectState(tt.want, c)
			})
		}
	}
}

// TestReversalHoldsLaterCall allows a call before it happens, so that no decision can be recorded on its edge.
func TestReversalHoldsLaterCall(t *testing.T) {
	for name, prepare := range reversals {
		t.Run(name, func(t *testing.T) {
			s, c := closedScene(t)
			request := prepare(s)
			s.must(nil, c.args("allow")...)
			s.observe(c, policy.Egress, policy.Allow)
			s.expectState("", c)

			_, err := s.Query.Apply(t.Context(), request)
			s.check(err)
			s.expectState("held", c)
		})
	}
}

func TestBlockRefusesDeniedCall(t *testing.T) {
	s, c := closedScene(t)
	s.observe(c, policy.Egress, policy.Deny)
	s.must(nil, "alerts", "block", s.alert(c), "--yes")
	s.expectState("refused", c)
}

func TestReversalOfDecisionAlone(t *testing.T) {
	for _, do := range []string{api.DoUndo, api.DoRollback} {
		s, c := closedScene(t)
		s.observe(c, policy.Egress, policy.Deny)
		s.must(nil, c.args("deny")...)
		s.expectState("refused", c)

		_, err := s.Query.Apply(t.Context(), api.ApplyRequest{Do: do})
		s.check(err)
		s.expectState("denied", c)
	}
}

func TestAcceptedRulesHaveEvidence(t *testing.T) {
	s, c := closedScene(t)
	got, err := s.Query.AlertChange(t.Context(), api.AlertChangeRequest{ID: s.alert(c), Allow: true})
	s.check(err)

	want := []api.Connection{{Client: c.client, Server: c.server, Protocol: "TCP", Port: c.port}}
	for _, service := range []string{c.client, c.server} {
		i := slices.IndexFunc(got.Reasons, func(r api.ProposedRule) bool { return r.Service == service })
		if i < 0 || !slices.Equal(got.Reasons[i].Evidence, want) {
			t.Errorf("got %+v, want a rule of %s with the evidence %v", got.Reasons, service, want)
		}
	}
}

func TestForgottenServiceLosesAccess(t *testing.T) {
	s := newScene(t, rand.New(rand.NewPCG(1, 1)), false)
	retired := call{services[0], services[1], 8005}
	s.observe(retired, policy.Ingress, policy.Allow)
	s.observe(call{services[2], retired.server, 443}, policy.Ingress, policy.Allow)
	generate := func(want bool) {
		t.Helper()
		text, err := s.Query.Generate(t.Context(), api.GenerateRequest{Service: retired.server})
		if err != nil || strings.Contains(text, "port: 8005") != want || !strings.Contains(text, "port: 443") {
			t.Fatalf("got %v and\n%s\nwant a rule for the other client, and for the retired one: %v", err, text, want)
		}
		_, err = s.Query.Apply(t.Context(), api.ApplyRequest{Files: []api.File{{Name: "generated.yaml", Data: text}}})
		s.check(err)
	}
	generate(true)

	_, err := s.Observer.ForgetEdges(t.Context(), api.ForgetRequest{Service: retired.client})
	s.check(err)
	generate(false)
}

// TestAllowBeforeFirstPolicy allows a call that has not happened, while no policy isolates its client.
func TestAllowBeforeFirstPolicy(t *testing.T) {
	s := newScene(t, rand.New(rand.NewPCG(1, 1)), false)
	c := call{services[0], services[1], 8005}
	s.start(c)
	s.observe(call{c.client, services[2], 443}, policy.Egress, policy.Allow)
	expect := func(want bool) {
		t.Helper()
		text, err := s.Query.Generate(t.Context(), api.GenerateRequest{Service: c.client})
		if err != nil || strings.Contains(text, "port: 8005") != want {
			t.Fatalf("got %v and\n%s\nwant a rule for the call: %v", err, text, want)
		}
	}

	s.must(nil, c.args("allow")...)
	expect(true)
	s.must(nil, "undo")
	expect(false)
}

// An alert's rules are edits of the version that they were computed from, so they cannot bring back what a later change
// has removed.
func TestAlertKeepsConcurrentChange(t *testing.T) {
	s := newScene(t, rand.New(rand.NewPCG(1, 1)), false)
	denied, wanted := call{services[0], services[1], 8005}, call{services[0], services[1], 8006}
	s.observe(denied, policy.Egress, policy.Allow)
	text, err := s.Query.Generate(t.Context(), api.GenerateRequest{Service: denied.client})
	s.check(err)
	_, err = s.Query.Apply(t.Context(), api.ApplyRequest{Files: []api.File{{Name: "generated.yaml", Data: text}}})
	s.check(err)

	s.beforeApply = func() {
		s.beforeApply = nil
		s.must(nil, denied.args("deny")...)
	}
	s.must(nil, "alerts", "allow", s.alert(wanted), "--yes")
	s.expect("allow", wanted)
	s.expect("deny", denied)
}

func TestAlertWaitsForNodes(t *testing.T) {
	t.Parallel() // the command waits for ten seconds
	s, c := closedScene(t)
	s.Protection.Connect(func() state.Report { return state.Report{} })
	if code := s.run(nil, "alerts", "allow", s.alert(c), "--yes"); code != cli.ExitRefused {
		t.Errorf("got exit code %d while no node confirms the rules, want %d", code, cli.ExitRefused)
	}
	s.expect("allow", c)
}

func TestAlertLocksItsFiles(t *testing.T) {
	s, c := closedScene(t)
	dir := t.TempDir()
	file := filepath.Join(dir, "other.yaml")
	s.check(os.WriteFile(file, []byte("{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: x, namespace: x}, spec: {podSelector: {}}}\n"), 0o644))

	locked := false
	s.beforeApply = func() {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		locked = folder.Exclusively(ctx, dir, cancel, func() error { return nil }) != nil
	}
	s.must(nil, "alerts", "allow", s.alert(c), "--yes", "-f", file)
	if !locked {
		t.Error("got the lock of the folder during the command, want to wait for it")
	}
}
