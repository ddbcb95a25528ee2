package alertcmd

import (
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

func TestLossIsListedInEachAffectedNamespace(t *testing.T) {
	loss := &alert.Alert{
		Kind: alert.Unprotected, Client: alert.Party{Service: "shop/db"},
		Details: &alert.Details{Affected: []string{"shop/db", "ops/job"}},
	}
	for service, want := range map[string]bool{"shop/db": true, "ops/job": true, "other/web": false} {
		f := alertFilter{selected: cli.ServiceFilter{service}, in: func(names ...string) bool { return slices.Contains(names, service) }}
		if byName, byNamespace := f.involvesService(loss), f.inNamespace(loss); byName != want || byNamespace != want {
			t.Errorf("%s: got %t by name and %t by namespace, want %t", service, byName, byNamespace, want)
		}
	}
}
