package ui

import (
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
)

// TestCompose checks the names and words of a Compose host, where a service is called "node", and a denied lookup.
func TestCompose(t *testing.T) {
	roottest.Need(t)
	c := &cluster{}
	c.rows("default", "shop-web shop-node")
	for i, n := range c.Nodes {
		c.Nodes[i].DisplayName = strings.Replace(n.Name, "default/shop-", "shop/", 1)
	}
	c.Nodes = append(c.Nodes, api.GraphNode{Name: "node", Kind: "node", DisplayName: "host"})
	c.Nodes[0].RestrictsLookups = true
	lookup := api.DeniedLookup{Client: "default/shop-web", Name: "evil.example", State: "denied", Reason: "not listed"}
	b := openLink(t, serveAPI(t, func() api.Graph { return c.Graph }, map[string]any{
		api.PathReview: api.Review{Held: []api.HeldEdge{}, Lookups: []api.DeniedLookup{lookup}},
	}))

	b.shows(".where", "2 services, 1 call")
	b.shows(".fold", "shop")
	b.shows(`[data-card="default/shop-node"] .name`, "node")
	b.click("web")
	b.shows(".panel h1", "shop/web")
	b.shows(".panel .lookup", "shop/web looks up evil.example")
	b.shows(".panel p", "only the outside names that its policy lists")
	b.click("Mode…")
	b.shows(".panel .kind", "project")
	b.click("Review")
	b.shows(".panel .lookup", "× denied")

	for _, e := range b.errors() {
		t.Errorf("the page reported: %s", e)
	}
}
