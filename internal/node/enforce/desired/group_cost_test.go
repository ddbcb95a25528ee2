package desired_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
)

func groupOf(name string, cidrs int) []api.File {
	var text strings.Builder
	fmt.Fprintf(&text, "apiVersion: bulkhead.dev/v1alpha1\nkind: AddressGroup\nmetadata: {name: %s}\nspec:\n  cidrs:\n", name)
	for i := range cidrs {
		fmt.Fprintf(&text, "  - 2001:db8:%x::/64\n", i)
	}
	return []api.File{{Name: "group.yaml", Data: text.String()}}
}

// TestGroupSize checks that a large group is accepted, and that its preview, its change and the status name its cost.
func TestGroupSize(t *testing.T) {
	t.Parallel()
	const limit = state.MaxGroupCIDRs
	now := time.Now()
	d := nodetest.New(t, t.TempDir(), &now)
	warns := func(warnings []string) bool {
		return strings.Contains(strings.Join(warnings, "\n"), "a full node bears")
	}
	for _, step := range []struct {
		name           string
		request        api.ApplyRequest
		change, status bool
	}{
		{"at the limit", api.ApplyRequest{Files: groupOf("a", limit)}, false, false},
		{"beyond it", api.ApplyRequest{Files: groupOf("a", limit+1)}, true, true},
		{"another group", api.ApplyRequest{Files: groupOf("b", 1)}, false, true},
		{"within it again", api.ApplyRequest{Files: groupOf("a", limit)}, false, false},
	} {
		if p, err := d.Query.Preview(t.Context(), step.request); err != nil || warns(p.Warnings) != step.change {
			t.Errorf("%s: warnings of the preview: %q, %v", step.name, p.Warnings, err)
		}
		result, err := d.Query.Apply(t.Context(), step.request)
		if err != nil {
			t.Fatalf("%s: %v", step.name, err)
		}
		if warns(result.Warnings) != step.change {
			t.Errorf("%s: warnings of the change: %q", step.name, result.Warnings)
		}
		if s, err := d.Query.Status(t.Context()); err != nil || warns(s.Warnings) != step.status {
			t.Errorf("%s: warnings of the status: %q, %v", step.name, s.Warnings, err)
		}
	}
}
