package backend

import (
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

func carrying(mode string) string { return ", annotations: {bulkhead.dev/workload-mode: " + mode + "}" }

func (c *cluster) wantMode(service, mode, source string) {
	c.t.Helper()
	modes, err := c.client.Modes(c.t.Context())
	matches := func(m api.ServiceMode) bool { return m.Service == service && m.Mode == mode && m.Source == source }
	if !slices.ContainsFunc(modes, matches) {
		c.t.Errorf("got %+v, %v; want %s in mode %s from %s", modes, err, service, mode, source)
	}
}

func TestModeOfNamespaceEndsAnOutage(t *testing.T) {
	c := newCluster(t)
	c.apply(api.ApplyRequest{Files: files(dbPolicy("db", "a", carrying("alert")))})
	enforce := api.ApplyRequest{Files: files(dbPolicy("db", "a", carrying("enforce")))}
	p, err := c.client.Preview(t.Context(), enforce)
	if want := []string{"shop/db: alert → enforce"}; err != nil || !slices.Equal(p.Modes, want) || len(p.Breaks) != 2 {
		t.Errorf("got the preview %+v, %v; want %q and two broken edges", p, err, want)
	}
	c.apply(enforce)
	c.wantMode("shop/db", "enforce", api.ModeFromPolicy)
	c.wantMode("shop/web", "alert", api.ModeFromConfig)

	before := c.dump()
	c.apply(api.ApplyRequest{ModeLabels: []api.ModeLabel{{Namespace: "shop", Mode: "alert"}}})
	c.wantMode("shop/db", "alert", api.ModeFromLimit)
	c.apply(api.ApplyRequest{ModeLabels: []api.ModeLabel{{Namespace: "shop"}}})
	c.wantMode("shop/db", "enforce", api.ModeFromPolicy)
	if after := c.dump(); after != before {
		t.Errorf("got the objects\n%s\nwant\n%s", after, before)
	}
}

func TestCarriedModeSurvivesATypo(t *testing.T) {
	c := newCluster(t)
	c.apply(api.ApplyRequest{Files: files(dbPolicy("db", "a", carrying("enforce")))})
	c.put(dbPolicy("db", "b", carrying("enfroce")))
	c.awaitPolicies("db enforce kubernetes b")
	c.wantMode("shop/db", "enforce", api.ModeFromPolicy)
}
