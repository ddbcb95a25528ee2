package protect_test

import (
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// policyNames returns the sorted names of the active policies.
func (s *scene) policyNames() (names []string) {
	for _, p := range s.Desired.Snapshot().Policies.Set.Policies() {
		names = append(names, p.Name)
	}
	slices.Sort(names)
	return names
}

var plannedCall = call{"shop/api", "shop/db", 7000}

func TestAllowOutlastsHandWrittenIsolation(t *testing.T) {
	for name, earlier := range map[string]string{
		"open ends":  "podSelector: {matchLabels: {app: none}}",
		"wider rule": defaultDeny + ", ingress: [{}], egress: [{}]",
	} {
		t.Run(name, func(t *testing.T) {
			s := newScene(t, "shop/api", "shop/db")
			s.apply("enforce", nativePolicy("all", earlier))
			s.command("allow shop/api shop/db 7000")
			s.apply("enforce", nativePolicy("all", defaultDeny))
			s.expect(true, plannedCall)
			s.expect(false, apiCall)
		})
	}
}

func TestFirstPolicyReplacesSeparateOnes(t *testing.T) {
	for name, c := range map[string]struct {
		mode, ports string
		want        []string
	}{
		"in mode alert":     {"learn", "7000", []string{"api", "db"}},
		"after a shadow":    {"enforce", "7000", []string{"api", "db"}},
		"unless it differs": {"learn", "7000-7010", []string{"api", "api-allowed", "db", "db-allowed"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t)
			s.command("mode --yes shop/api " + c.mode)
			s.command("mode --yes shop/db " + c.mode)
			s.command("allow shop/api shop/db " + c.ports)
			s.protect("", "--yes", "Plan: write ")
			s.protect("", "--yes", finished)

			s.expect(true, apiCall, plannedCall)
			s.expect(false, strangerCall)
			if got := s.policyNames(); !slices.Equal(got, c.want) {
				t.Errorf("got the policies %q, want %q", got, c.want)
			}
		})
	}
}

func TestUndoFollowsRulesIntoFirstPolicies(t *testing.T) {
	s := newShop(t)
	s.command("allow shop/api shop/db 7000")
	s.command("allow shop/api shop/db 7001")
	s.protect("", "--yes --details", "replaces: Policy shop/api-allowed, Policy shop/db-allowed")
	s.command("undo 1")
	s.protect("", "--yes", finished)
	s.expect(true, apiCall, call{"shop/api", "shop/db", 7001})
	if d := s.decide(plannedCall); d.Egress.Rule != "" || d.Ingress.Rule != "" {
		t.Errorf("got %+v, want a rule at neither end", d)
	}
}

func TestUndoKeepsLearnedCall(t *testing.T) {
	s := newShop(t)
	s.apply("enforce", sameNamespace)
	s.command("allow shop/api shop/db 5432")
	s.protect("", narrowShared, "Done.")
	s.protect("", "--yes", narrowed)
	s.command("undo 2")
	s.expect(true, apiCall)
}

func TestDenyWithdrawsNameAtOpenEnd(t *testing.T) {
	s := newShop(t)
	s.command("allow shop/api pay.example.com 443")
	out, err := s.execute("", []string{"deny", "shop/api", "pay.example.com", "443"})
	if left := s.policyNames(); err == nil || len(left) > 0 {
		t.Errorf("got the policies %q and error %v, want none, and an error because the call still passes\n%s", left, err, out)
	}
}

func TestChangedAnswerBesideNarrowing(t *testing.T) {
	for _, choice := range []string{"nobody", "198.51.100.0/24"} {
		s := newShop(t)
		s.apply("enforce", nativePolicy("no-egress", selectsDB+", policyTypes: [Egress]"))
		s.protect("", "--yes --answer "+published+"=outside")
		s.protect("", narrowDB+","+published+"="+choice, "try narrower policies")
		s.protect("", "--yes", narrowed)
		s.expect(false, nextVisitor)
		s.expect(choice != "nobody", firstVisitor)
	}
}

func TestAnswerOfNetworksWaitsForIsolation(t *testing.T) {
	s := newShop(t)
	s.apply("enforce", nativePolicy("no-egress", selectsDB+", policyTypes: [Egress]"))
	s.protect("", "--yes --answer "+published+"=198.51.100.0/24", "no policy isolates its ingress", "!"+finished)
}

func TestClosingConvertsDecisionWithoutRule(t *testing.T) {
	s, backup := newShopWithOpenEgress(t), call{"shop/db", "staging/api", 7000}
	edges := []api.Connection{{Client: backup.client, Server: backup.server, Protocol: "TCP", Port: backup.port}}
	_, err := s.client.Decide(t.Context(), api.ReviewRequest{Decision: "accept", Edges: &edges})
	s.check(err)

	s.protect("", "--yes --close", "close shop", finished)
	s.expect(true, backup)
	s.expect(false, call{"shop/db", "staging/api", 7001})
}

func TestAnswerAtOpenEndOutlastsIsolation(t *testing.T) {
	for _, choices := range [][]string{{"outside"}, {"outside", "nobody"}} {
		s := newShop(t)
		s.apply("enforce", nativePolicy("no-egress", selectsDB+", policyTypes: [Egress]"))
		for _, choice := range choices {
			s.protect("", "--yes --answer "+published+"="+choice)
		}
		s.expect(true, strangerCall)

		s.apply("enforce", nativePolicy("clients", selectsDB+", ingress: ["+fromClients+"]"))
		s.expect(len(choices) == 1, nextVisitor)
	}
}

func TestAnswerBesideNarrowingPrecedesEnforcement(t *testing.T) {
	s := newShop(t)
	s.apply("alert", nativePolicy("db", selectsDB+", ingress: [{from: [{podSelector: {matchLabels: {app: api}}}], ports: [{port: 5432}]}], egress: [{}]"))
	for range 3 {
		s.protect("", narrowDB+","+published+"=outside")
		s.expect(true, apiCall, nextVisitor)
	}
	s.protect("", "--yes", finished)
	s.expect(false, call{"shop/db", "192.0.2.5", 22})
}

func TestFirstPolicyIsNotCalledClosedBesideSeparateOne(t *testing.T) {
	const claim = "closed: ingress of shop/api"
	s := newShop(t)
	s.protect("", "--dry-run --details", claim)
	s.command("allow 198.51.100.21 shop/api 80")
	s.protect("", "--dry-run --details", "!"+claim)
}
