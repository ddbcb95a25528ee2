package desired_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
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

func TestLiftNamesModesThatOutlastTheSwitch(t *testing.T) {
	now := time.Now()
	d := nodetest.New(t, t.TempDir(), &now)
	var last api.ApplyResult
	for _, r := range []api.ApplyRequest{
		setting("shop/cart", "enforce"), setting("shop/web", "enforce"), setting("shop/db", "enforce"),
		setting("*", "learn"),
		setting("shop/cart", "alert"), setting("shop/web", "enforce"),
		{Do: api.DoLift},
	} {
		var err error
		if last, err = d.Query.Apply(t.Context(), r); err != nil {
			t.Fatal(err)
		}
	}
	if want := "modes that were set under the switch stay: shop/cart (alert); see: bulkhead mode"; !slices.Contains(last.Warnings, want) {
		t.Errorf("got the warnings %q, want %q", last.Warnings, want)
	}
}

func TestReturnOfSwitchIsNamed(t *testing.T) {
	type requests = []api.ApplyRequest
	on, lift := setting("*", "learn"), api.ApplyRequest{Do: api.DoLift}
	for _, tt := range []struct {
		name     string
		requests requests
		warns    bool
	}{
		{"lift undone", requests{on, lift, undoing(0)}, true},
		{"lift rolled back", requests{on, lift, {Do: api.DoRollback}}, true},
		{"replacement undone", requests{on, setting("*", "enforce"), undoing(0)}, true},
		{"switch undone", requests{on, undoing(0)}, false},
		{"change undone under the switch", requests{on, setting("shop/cart", "alert"), undoing(0)}, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			now := time.Now()
			d := nodetest.New(t, t.TempDir(), &now)
			var last api.ApplyResult
			for _, r := range tt.requests {
				var err error
				if last, err = d.Query.Apply(t.Context(), r); err != nil {
					t.Fatal(err)
				}
			}
			if got := strings.Contains(strings.Join(last.Warnings, "\n"), "bulkhead mode --lift"); got != tt.warns {
				t.Errorf("got the warnings %q, want one about the switch: %v", last.Warnings, tt.warns)
			}
		})
	}
}

// A mode of a later release counts as enforce, also when the switch covers it, and is reported until it is removed.
func TestUnreadableMode(t *testing.T) {
	t.Parallel()
	for name, covered := range map[string]bool{"in effect": false, "covered": true} {
		now, dir, cart := time.Now(), t.TempDir(), identity.Service{Namespace: "shop", Name: "cart"}
		n := nodetest.New(t, dir, &now)
		applyRequest(t, n, api.ApplyRequest{Mode: "alert", Services: []string{"shop/cart"}})
		if covered {
			applyRequest(t, n, api.ApplyRequest{Mode: "learn", Services: []string{"*"}})
		}
		if err := errors.Join(n.Store.Close(), os.Remove(filepath.Join(dir, store.CopyFile)), replaceInStore(dir, "alert", "strict")); err != nil {
			t.Fatal(err)
		}
		n = nodetest.New(t, dir, &now)
		reported := func() bool {
			s, _ := n.Query.Status(t.Context())
			return strings.Contains(fmt.Sprint(s.PolicyErrors), `"strict"`)
		}
		if !reported() || n.Desired.Snapshot().Emergency() != covered {
			t.Errorf("%s: reported %v, switch %+v", name, reported(), n.Desired.EmergencyRow())
		}
		applyRequest(t, n, api.ApplyRequest{Do: api.DoLift})
		if got := n.Desired.Snapshot().Modes.Of(cart); got != policy.Enforce {
			t.Errorf("%s: mode %s", name, got)
		}
		if applyRequest(t, n, api.ApplyRequest{Mode: api.ModeDefault, Services: []string{"shop/cart"}}); reported() {
			t.Errorf("%s: still reported after its removal", name)
		}
	}
}

// replaceInStore replaces a word in the modes and the policy history of a store.
func replaceInStore(dir, old, word string) error {
	db, err := bbolt.Open(filepath.Join(dir, store.FileName), 0o600, nil)
	if err != nil {
		return err
	}
	defer db.Close()
	return db.Update(func(tx *bbolt.Tx) (err error) {
		for _, name := range []string{"meta", "modes", "history"} {
			b, values := tx.Bucket([]byte(name)), map[string]string{}
			_ = b.ForEach(func(k, v []byte) error { values[string(k)] = string(v); return nil })
			for k, v := range values {
				err = errors.Join(err, b.Put([]byte(k), []byte(strings.ReplaceAll(v, old, word))))
			}
		}
		return err
	})
}
