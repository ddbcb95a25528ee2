package protect_test

import (
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// A rollback skips a policy that was edited later, so allow says that when it edits one of an unconfirmed change.
func TestAllowBesideUnconfirmedChange(t *testing.T) {
	s := newShop(t)
	s.protect("", "--yes")
	s.protect("", "--yes")
	texts := func() (all string) {
		policies := s.Desired.Snapshot().Policies
		for _, ref := range policies.Refs() {
			all += policies.ByRef[ref].Text
		}
		return all
	}

	policies := s.Desired.Snapshot().Policies
	for _, ref := range policies.Refs() {
		if ref.Name == "db" {
			wrong := api.File{Name: "db.yaml", Data: strings.ReplaceAll(policies.ByRef[ref].Text, "5432", "2345")}
			_, err := s.Query.Apply(t.Context(), api.ApplyRequest{Files: []api.File{wrong}, ConfirmWithin: "1h"})
			s.check(err)
		}
	}

	const warning = "it stays even if that change is rolled back"
	for _, c := range []struct {
		line  string
		warns bool
	}{
		{"allow staging/api shop/api 8082 --yes", false},
		{"allow shop/api shop/db 8081 --yes", true},
	} {
		out, err := s.execute("", strings.Fields(c.line))
		s.check(err)
		if strings.Contains(strings.Join(strings.Fields(out), " "), warning) != c.warns {
			t.Errorf("%s: want a warning: %v; output:\n%s", c.line, c.warns, out)
		}
	}

	_, err := s.Query.Apply(t.Context(), api.ApplyRequest{Do: api.DoRollback}) // as at the deadline
	s.check(err)
	for _, port := range []string{"2345", "8081", "8082"} {
		if got := texts(); !strings.Contains(got, port) {
			t.Errorf("port %s is missing after the rollback:\n%s", port, got)
		}
	}
}
