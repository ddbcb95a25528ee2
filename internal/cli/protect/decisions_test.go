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
	const closed = "podSelector: {}, policyTypes: [Ingress, Egress]"
	for name, earlier := range map[string]string{
		"open ends":  "podSelector: {matchLabels: {app: none}}",
		"wider rule": closed + ", ingress: [{}], egress: [{}]",
	} {
		t.Run(name, func(t *testing.T) {
			s := newScene(t, "shop/api", "shop/db")
			s.apply("enforce", nativePolicy("all", earlier))
			s.command("allow shop/api shop/db 7000")
			s.apply("enforce", nativePolicy("all", closed))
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
		"unless it differs": {"learn", "7000-7010", []string{"api", "api-to-db", "db", "db-from-api"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t)
			s.command("mode --yes shop/api " + c.mode)
			s.command("mode --yes shop/db " + c.mode)
			s.command("allow shop/api shop/db " + c.ports)
			s.protect("", "--yes", "apply 2 generated policies")
			s.protect("", "--yes", finished)

			s.expect(true, apiCall, plannedCall)
			s.expect(false, strangerCall)
			if got := s.policyNames(); !slices.Equal(got, c.want) {
				t.Errorf("got the policies %q, want %q", got, c.want)
			}
		})
	}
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
