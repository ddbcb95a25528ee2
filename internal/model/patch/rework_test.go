package patch

import (
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestGoneServiceMayLoseItsIsolation(t *testing.T) {
	remove := api.Rework{Delete: []api.PolicyName{{Kind: policy.KindPolicy, Namespace: "shop", Name: "p"}}}
	for life, refused := range map[directory.Life]bool{directory.BetweenRuns: true, directory.Gone: false} {
		source := sourceOf(t, cluster(), native("p", db+", policyTypes: [Ingress]"))
		source.Services = directory.New([]directory.Entry{{Service: identity.Service{Namespace: "shop", Name: "db"}, Life: life}})
		b, err := New(source, &api.PatchRequest{Reworks: []api.Rework{remove}})
		if err != nil {
			t.Fatal(err)
		}
		if got := b.Patch.Reworked[0].Obstacle; (got != "") != refused {
			t.Errorf("%s: got the obstacle %q, want one: %t", life, got, refused)
		}
	}
}
