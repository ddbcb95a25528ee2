package protect_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// dbAdmits returns a policy that lets shop/api call shop/db on some ports.
func dbAdmits(ports string) string {
	return nativePolicy("db", selectsDB+", ingress: [{from: [{podSelector: {matchLabels: {app: api}}}], ports: ["+ports+"]}]")
}

// wantState verifies the state of a call in the review, which is empty if the call is not listed.
func (s *scene) wantState(want string, c call) {
	s.t.Helper()
	review, err := s.client.Review(s.t.Context())
	s.check(err)
	got := ""
	for _, e := range slices.Concat(review.Held, review.Denied, review.Alerted) {
		if (call{e.Client, e.Server, e.Port}) == c {
			got = e.State
		}
	}
	if got != want {
		s.t.Errorf("%s: got the state %q, want %q", c, got, want)
	}
}

func TestRevertWhileNoDaemonRuns(t *testing.T) {
	s, added := newShop(t), call{"shop/api", "shop/db", 9187}
	restartWith := func(ports string) {
		s.check(s.Observer.StoreWithdrawals())
		s.check(s.Store.Close())
		s.check(os.MkdirAll(filepath.Join(s.state, "policies"), 0o755))
		s.check(os.WriteFile(filepath.Join(s.state, "policies", "db.yaml"), []byte(dbAdmits(ports)), 0o644))
		s.open()
		s.Observer.ReviewNow() // before the workloads are restored
		for _, service := range []string{"shop/api", "shop/db"} {
			s.start(service)
		}
	}
	restartWith("{port: 5432}")
	s.dial(added)
	s.decideEdge("accept", added)

	restartWith("{port: 5432}")
	s.wantState("accepted", added)
	restartWith("{port: 5432}, {port: 9187}")
	s.dial(added)
	s.wantState("accepted", added)
	restartWith("{port: 5432}")
	s.wantState("held", added)
}

func TestRefusalInFilesWaitsForThem(t *testing.T) {
	for _, applied := range []bool{false, true} {
		s, dir := newShop(t), t.TempDir()
		original := dbAdmits("{port: 5432}")
		s.check(os.WriteFile(filepath.Join(dir, "db.yaml"), []byte(original), 0o644))
		s.apply("enforce", original)

		s.command("deny shop/api shop/db 5432 --out " + dir)
		s.wantState("", apiCall)
		if applied {
			s.sync(dir)
			s.expect(false, apiCall)
			s.wantState("refused", apiCall)
		}

		s.apply("", original) // the revert
		s.wantState("", apiCall)
		s.protect("", "--yes --prune", "No policy needs a change")
		s.expect(true, apiCall)
	}
}

// Calls that lost their rule did not pass by a waiver, so no command offers to accept them together.
func TestRemovedRuleIsNoUndo(t *testing.T) {
	s := newShop(t)
	s.apply("enforce", dbAdmits("{port: 5432}"))
	for _, port := range []string{"100", "200"} {
		s.command("allow shop/api shop/db " + port)
	}
	s.dial(call{"shop/api", "shop/db", 100})
	s.dial(call{"shop/api", "shop/db", 200})
	s.Observer.ReviewNow()

	_, err := s.client.Apply(t.Context(), api.ApplyRequest{Prune: true, Files: []api.File{{Name: "db.yaml", Data: dbAdmits("{port: 5432}")}}})
	s.check(err)
	s.protect("", "", "TCP/100", "TCP/200", "the policies no longer allow it", "!undone", "!to accept the")
}
