package protect_test

import (
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

const (
	allowPlanned  = "allow shop/api shop/db 7000"
	refusePlanned = "review refuse shop/api shop/db TCP/7000"
	defaultDeny   = "podSelector: {}, policyTypes: [Ingress, Egress]"
)

// refuseByAPI records only the decision, as a client of the API does.
func (s *scene) refuseByAPI(c call) {
	edges := []api.Connection{{Client: c.client, Server: c.server, Protocol: "TCP", Port: c.port}}
	_, err := s.client.Decide(s.t.Context(), api.ReviewRequest{Decision: "refuse", Edges: &edges})
	s.check(err)
}

func TestRefusalWithdrawsDormantRules(t *testing.T) {
	for name, earlier := range map[string]string{
		"open ends":    "podSelector: {matchLabels: {app: none}}",
		"one open end": "podSelector: {}, policyTypes: [Ingress]",
		"wider rule":   "podSelector: {}, policyTypes: [Ingress], ingress: [{}]",
	} {
		t.Run(name, func(t *testing.T) {
			s := newScene(t, "shop/api", "shop/db")
			s.apply("enforce", nativePolicy("all", earlier))
			s.command(allowPlanned)
			s.command("allow shop/api shop/db 7001")
			s.command(refusePlanned)
			s.expect(true, plannedCall)

			s.apply("enforce", nativePolicy("all", defaultDeny))
			s.expect(false, plannedCall)
			s.expect(true, call{"shop/api", "shop/db", 7001})
			if d := s.decide(plannedCall); (d.Ingress.Rule != "") != (name == "one open end") {
				t.Errorf("got %+v, want a rule only at an end whose verdict it decided", d)
			}
		})
	}
}

func TestRefusedRuleNeverTakesEffect(t *testing.T) {
	for name, c := range map[string]struct {
		policy string
		runs   []string
	}{
		"first policies": {"", []string{"--yes", "--yes"}},
		"narrowing":      {sameNamespace, []string{narrowShared, "--yes"}},
		"closing":        {"", []string{"--yes", "--yes --close"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t)
			if c.policy != "" {
				s.apply("enforce", c.policy)
			}
			s.command(allowPlanned)
			s.refuseByAPI(plannedCall)

			before := s.policyNames()
			s.protect("", "--dry-run", "shop/api → shop/db TCP/7000: refused")
			if after := s.policyNames(); !slices.Equal(before, after) {
				t.Errorf("a dry run has changed the policies from %q to %q", before, after)
			}

			s.protect("", c.runs[0], "TCP/7000: refused")
			s.protect("", c.runs[1], "!refused")
			s.expect(true, apiCall)
			s.expect(false, plannedCall)
		})
	}
}

// The folder is applied by a tool that deletes nothing.
func TestRefusedRuleLeavesFolder(t *testing.T) {
	for state, refuse := range map[string]func(s *scene, dir string){
		"not applied":      func(s *scene, _ string) { s.command(refusePlanned) },
		"no longer active": func(s *scene, dir string) { s.sync(dir); s.command(refusePlanned) },
		"active":           func(s *scene, dir string) { s.sync(dir); s.refuseByAPI(plannedCall) },
	} {
		for _, writer := range []string{"protect -n shop --yes --accept traffic,start", "policy generate"} {
			t.Run(state+"/"+writer, func(t *testing.T) {
				s, dir := newShop(t), t.TempDir()
				s.inFolder(dir, allowPlanned)
				refuse(s, dir)
				s.inFolder(dir, writer, "!"+drift)
				s.sync(dir)

				s.expect(true, apiCall)
				s.expect(false, plannedCall, strangerCall)
				if d := s.decide(plannedCall); d.Egress.Rule != "" || d.Ingress.Rule != "" {
					t.Errorf("got %+v, want a rule at neither end", d)
				}
			})
		}
	}
}
