package observe

import (
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
)

// A row without a server would stand for a CronJob that never ran.
func TestDependencyRowNamesOutsideHost(t *testing.T) {
	ref := declared.Reference{Client: identity.Service{Namespace: "shop", Name: "web"}, Host: "mail.example.com", Port: 587}
	got := dependencyRow(declared.Dependency{Key: ref.Calls(identity.NewIndex("n").View())[0]})
	if want := (api.Dependency{Client: "shop/web", Server: ref.Host, Protocol: "TCP", Port: 587}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
