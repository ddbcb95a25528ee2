package publish_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/dnstest"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestTeamPreviewsBrokenLookups(t *testing.T) {
	const name = "db.vendor.example"
	c := newCluster(t)
	c.pod("shop/db")
	c.pod("shop/web")
	c.connect("shop/web", "shop/db", 5432, policy.Allow)
	c.publish()

	// The next round must publish the name, although no survey is due.
	replica := c.Dataplane.AddSimulated(store.Workload{ID: "replica", Namespace: "shop", Name: "web", Labels: identity.Labels{"app": "web"}}, nil, c.clock())
	replica.SimulateLookup(name, dnstest.Query(name, false), true, state.Lookups{})
	c.Dataplane.RemoveSimulated(replica) // it would not answer a survey
	c.publish()

	for list, broken := range map[string]int{"'*.pay.example'": 1, name: 0} {
		r := previewRequest(shopPolicy("list", "{podSelector: {}, isolate: false, lookups: {names: ["+list+"]}}"))
		daemon, err := c.Query.Preview(t.Context(), r)
		c.check(err)
		team, err := c.team("shop").Preview(t.Context(), r)
		c.check(err)

		want := impact.OfKind(daemon.Consequences, api.ConsequenceBreaksLookup)
		got := impact.OfKind(team.Consequences, api.ConsequenceBreaksLookup)
		if diff := cmp.Diff(want, got); diff != "" || len(got) != broken {
			t.Errorf("list %s: got %d broken lookups, want %d (-daemon +team):\n%s", list, len(got), broken, diff)
		}
	}
}
