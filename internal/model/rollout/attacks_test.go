package rollout

import (
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

func TestCallsOfAQuarantinedServiceBelongToAnAttack(t *testing.T) {
	f := Facts{Graph: api.Graph{Nodes: []api.GraphNode{{Name: "shop/web", Quarantined: 1}, {Name: "shop/api"}}}}
	for client, want := range map[string]bool{"shop/web": true, "shop/api": false} {
		var e api.Edge
		e.Client, e.Server = client, "shop/db"
		if got := f.belongsToAttack(e); got != want {
			t.Errorf("%s: got %t, want %t", client, got, want)
		}
	}
}
