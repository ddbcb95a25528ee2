package desired_test

import (
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
)

func TestEmergencySwitch(t *testing.T) {
	set := func(service, mode string) api.ApplyRequest {
		return api.ApplyRequest{Mode: mode, Services: []string{service}}
	}
	on, lift := set("*", "learn"), api.ApplyRequest{Do: api.DoLift}
	for _, c := range []struct {
		name       string
		steps      []api.ApplyRequest
		cart, web  string
		on         bool
		exceptions int
	}{
		{"on", []api.ApplyRequest{on}, "learn", "learn", true, 0},
		{"lifted", []api.ApplyRequest{on, lift}, "enforce", "alert", false, 0},
		{"lifted while off", []api.ApplyRequest{lift}, "enforce", "alert", false, 0},
		{"lifted after other changes", []api.ApplyRequest{on, {Files: []api.File{fixture.Allowing("cart", "web")}}, on, lift}, "enforce", "alert", false, 0},
		{"a later command takes precedence", []api.ApplyRequest{on, set("shop/web", "enforce")}, "learn", "enforce", true, 1},
		{"and outlasts the switch", []api.ApplyRequest{on, set("shop/cart", "alert"), lift}, "alert", "alert", false, 0},
		{"a repeated switch covers it", []api.ApplyRequest{on, set("shop/web", "enforce"), on}, "learn", "learn", true, 0},
		{"and does not remove it", []api.ApplyRequest{on, set("shop/web", "enforce"), on, lift}, "enforce", "enforce", false, 0},
		{"the same mode again", []api.ApplyRequest{on, set("shop/cart", "enforce")}, "enforce", "learn", true, 1},
		{"lift rolled back", []api.ApplyRequest{on, lift, {Do: api.DoRollback}, lift}, "enforce", "alert", false, 0},
		{"a change that is undone under it", []api.ApplyRequest{{Mode: "alert", Services: []string{"shop/cart"}, ConfirmWithin: "1h"}, on, {Do: api.DoRollback}, lift},
			"enforce", "alert", false, 0},
		{"rolled back", []api.ApplyRequest{on, {Do: api.DoRollback}}, "enforce", "alert", false, 0},
		{"replaced", []api.ApplyRequest{on, set("*", "enforce")}, "enforce", "enforce", false, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			now := time.Now()
			d := nodetest.New(t, t.TempDir(), &now)
			for _, r := range slices.Concat([]api.ApplyRequest{set("*", "alert"), set("shop/cart", "enforce")}, c.steps) {
				if _, err := d.Query.Apply(t.Context(), r); err != nil {
					t.Fatal(err)
				}
			}
			mode := func(name string) string {
				return d.Desired.Snapshot().Modes.Of(identity.Service{Namespace: "shop", Name: name}).String()
			}
			e := d.Desired.EmergencyRow()
			if mode("cart") != c.cart || mode("web") != c.web || (e != nil) != c.on || c.on && (e.Exceptions != c.exceptions || e.Since.IsZero()) {
				t.Errorf("cart in %s, web in %s, switch %+v", mode("cart"), mode("web"), e)
			}
		})
	}
}
