package desired_test

import (
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
)

func TestMissingGroup(t *testing.T) {
	t.Parallel()
	now := time.Now()
	d := nodetest.New(t, t.TempDir(), &now)
	file := func(kind, spec string) []api.File {
		return []api.File{{Name: "in.yaml", Data: "apiVersion: bulkhead.dev/v1alpha1\nkind: " + kind + "\nmetadata: {name: blocked}\nspec: " + spec}}
	}
	group := file("AddressGroup", "{cidrs: []}")
	count := func(warnings []string) int {
		return strings.Count(strings.Join(warnings, "\n"), "missing AddressGroup blocked: a Deny rule")
	}
	for _, step := range []struct {
		name           string
		request        api.ApplyRequest
		result, status int
	}{
		{"policy", api.ApplyRequest{Files: file("Policy", "{podSelector: {}, egress: [{action: Deny, to: [{addressGroup: blocked}]}]}")}, 1, 1},
		{"unrelated policy", api.ApplyRequest{Files: []api.File{fixture.Allowing("cart", "web")}}, 0, 1},
		{"group", api.ApplyRequest{Files: group}, 0, 0},
		{"deleted group", api.ApplyRequest{Do: api.DoDelete, Files: group}, 1, 1},
		{"shadow group", api.ApplyRequest{Shadow: true, Files: group}, 0, 1},
	} {
		if r, err := d.Query.Apply(t.Context(), step.request); err != nil || count(r.Warnings) != step.result {
			t.Errorf("%s: warnings of the change: %q, %v", step.name, r.Warnings, err)
		}
		if s, err := d.Query.Status(t.Context()); err != nil || count(s.Warnings) != step.status {
			t.Errorf("%s: warnings of the status: %q, %v", step.name, s.Warnings, err)
		}
	}
}
