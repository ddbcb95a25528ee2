package publish_test

import (
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestWaivedEdgeStaysHeld verifies that a call that passed under the switch enters neither a team's generated policy nor
// that of a daemon that has only the objects.
func TestWaivedEdgeStaysHeld(t *testing.T) {
	c := newCluster(t)
	c.pod("shop/web")
	c.pod("shop/db")
	c.connect("shop/web", "shop/db", 8080, policy.Allow)
	c.applyPolicies(shopPolicy("db", "{podSelector: {matchLabels: {app: db}}, ingress: [{ports: [{port: 8080}]}]}"))
	_, err := c.Query.SetMode(t.Context(), api.ServiceMode{Service: "*", Mode: "learn"})
	c.check(err)
	c.connect("shop/web", "shop/db", 5432, policy.Allow)
	c.publish()
	check := func(who, text string, err error) {
		t.Helper()
		if err != nil || !strings.Contains(text, "port: 8080") || strings.Contains(text, "5432") {
			t.Errorf("%s generates (%v):\n%s", who, err, text)
		}
	}
	request := api.GenerateRequest{Service: "shop/db"}
	text, err := c.team("shop").GenerateWith(t.Context(), request)
	check("the team", text, err)

	c.start()
	c.pod("shop/web")
	c.pod("shop/db")
	c.publish()
	text, err = c.Query.Generate(t.Context(), request)
	check("a new daemon", text, err)
	if review, err := c.Query.Review(t.Context()); err != nil || len(review.Held) != 1 || review.Held[0].Waiver != "switch" {
		t.Errorf("review %+v, %v", review, err)
	}
}
