package daemon

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// TestStartDamaged verifies that the daemon starts with a damaged store, keeps denying what policy denies, and warns,
// even without the copy of its policies.
func TestStartDamaged(t *testing.T) {
	t.Parallel()
	for name, lost := range map[string]bool{"with its copy": false, "without": true} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			d := n.start()
			web, cart, bad := n.pod("web-1"), n.pod("cart-1"), n.pod("bad-1")
			d.add(web, cart, bad)
			cart.serve(8080)
			d.apply("enforce", api.File{Name: "cart.yaml", Data: fixture.CartOnly})
			d.kill()
			file := filepath.Join(n.dir, "state", store.FileName)
			// The file is preallocated, so its second half can be unused.
			n.must(os.Truncate(file, 3*int64(os.Getpagesize())))
			if lost {
				n.must(os.Remove(filepath.Join(n.dir, "state", store.CopyFile)))
			}
			for range 2 { // it stays so
				d = n.start()
				n.must(web.reaches(cart.v4, 8080))
				if bad.reaches(cart.v4, 8080) == nil {
					t.Error("what policy denies gets through")
				}
				if !lost {
					break
				}
				s, err := d.client.Status(ctx)
				if err != nil || !strings.Contains(strings.Join(s.Warnings, "\n"), "existing workloads keep their current rules") {
					t.Errorf("status: %q, %v", s.Warnings, err)
				}
				d.stop()
			}
			if lost {
				d = n.start()
				d.apply("enforce", api.File{Name: "cart.yaml", Data: fixture.CartOnly})
				d.stop()
				d = n.start()
				if list, err := d.client.Workloads(ctx); err != nil || len(list) != 3 {
					t.Errorf("%d workloads after policies were applied again, want 3: %v", len(list), err)
				}
				if bad.reaches(cart.v4, 8080) == nil {
					t.Error("what policy denies gets through after it was applied again")
				}
				return
			}
			d.wantAlert("state", "the damage", func(a alert.Alert) bool { return strings.Contains(a.Reason, "set aside as "+file+".damaged-") })
			if list, err := d.client.Workloads(ctx); err != nil || len(list) != 3 {
				t.Errorf("%d workloads, want 3: %v", len(list), err)
			}
		})
	}
}

// After a rollback, the store can have a policy of an unknown kind. The daemon starts, and the workload that the policy
// isolated keeps its rules until the policy is deleted. No other running workload is newly isolated, but a new replica is.
func TestStartWithUnreadablePolicy(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start()
	web, cart, bad := n.pod("web-1"), n.pod("cart-1"), n.pod("bad-1")
	d.add(web, cart, bad)
	cart.serve(8080)
	web.serve(8080)
	d.apply("enforce", api.File{Name: "cart.yaml", Data: fixture.Allowing("cart", "web").Data})
	d.stop()
	db, err := store.Open(filepath.Join(n.dir, "state"))
	n.must(err)
	stored, err := db.Policies()
	n.must(err)
	n.must(db.Commit(store.Change{Delete: slices.Collect(maps.Keys(stored)), Put: map[string]store.Policy{"FuturePolicy/shop/cart": {File: "cart.yaml",
		Text: "apiVersion: bulkhead.dev/v2\nkind: FuturePolicy\nmetadata: {name: cart, namespace: shop}\nspec: {podSelector: {matchLabels: {app: cart}}, policyTypes: [Ingress, Egress]}"}}}))
	n.must(db.Close())
	for range 2 { // it is kept
		d = n.start()
		n.must(web.reaches(cart.v4, 8080))
		n.must(bad.isDenied(cart.v4, 8080))
		n.must(cart.reaches(web.v4, 8080))
		if s, err := d.client.Status(ctx); err != nil || !strings.Contains(strings.Join(s.PolicyErrors, "\n"), "cannot read the stored FuturePolicy/shop/cart") {
			t.Errorf("status: %q, %v", s.PolicyErrors, err)
		}
		d.stop()
	}
	d = n.start()
	late, replica := n.pod("late-1"), n.pod("cart-2")
	d.add(late, replica)
	replica.serve(8080)
	n.must(late.reaches(web.v4, 8080))
	n.must(bad.isDenied(replica.v4, 8080))
	d.do(api.ApplyRequest{Do: api.DoDelete, Names: []api.PolicyName{{Name: "cart"}}})
	n.must(bad.reaches(cart.v4, 8080))
	n.must(bad.reaches(replica.v4, 8080))
}
