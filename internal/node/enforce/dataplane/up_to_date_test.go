package dataplane

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/testseed"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestChangesWakeSelectedWorkloads applies changes in order, and checks which workloads each makes outdated.
func TestChangesWakeSelectedWorkloads(t *testing.T) {
	const head = "apiVersion: bulkhead.dev/v1alpha1\n"
	group := func(cidr string) string {
		return head + "kind: AddressGroup\nmetadata: {name: partners}\nspec: {cidrs: [" + cidr + "]}"
	}
	dp := testManager(t)
	for _, app := range []string{"cart", "db", "web"} {
		dp.index.Upsert(shopWorkload(0, app))
		dp.insert(monitoredWorkload(dp, app+"-0"))
	}
	apply := func(text string) func() { return func() { applyPolicy(t, dp.desired, text) } }
	for _, step := range []struct {
		name   string
		change func()
		want   string
	}{
		{"start", func() {}, "cart-0 db-0 web-0"},
		{"no change", func() {}, ""},
		{"new policy", apply(cartFromWeb), "cart-0"},
		{"policy of another namespace", apply(strings.Replace(cartFromWeb, "namespace: shop", "namespace: other", 1)), ""},
		{"moved selector", apply(strings.Replace(cartFromWeb, "app: cart", "app: db", 1)), "cart-0 db-0"},
		{"new peer", func() { dp.index.Upsert(shopWorkload(1, "web")) }, "db-0"},
		{"unrelated pod", func() { dp.index.Upsert(shopWorkload(0, "log")); dp.affectedWorkloads(math.MaxUint64) }, ""},
		{"unused group", apply(group("192.0.2.0/24")), ""},
		{"rule with the group", apply(head + "kind: Policy\nmetadata: {name: web, namespace: shop}\n" +
			"spec: {podSelector: {matchLabels: {app: web}}, egress: [{to: [{addressGroup: partners}]}]}"), "web-0"},
		{"changed group", apply(group("198.51.100.0/24")), "web-0"},
		{"pending request", func() { dp.lookup("cart-0").schedule("test") }, "cart-0"},
	} {
		step.change()
		var got []string
		for _, w := range dp.outdated(dp.all()) {
			got = append(got, w.id)
			if _, err := w.gatherFacts(&w.handle); err != nil {
				t.Fatal(err)
			}
			w.inputs, w.behind = w.handle.inputs, time.Time{}
		}
		if got := strings.Join(got, " "); got != step.want {
			t.Errorf("%s: outdated are %q, want %q", step.name, got, step.want)
		}
	}
}

// A bare pod loses the exception of its service when a controller's pod of that service appears on any node.
func TestOtherWorkloadChangesMode(t *testing.T) {
	dp := testManager(t)
	bare, owned := shopWorkload(0, "cart"), shopWorkload(1, "cart")
	bare.Ownership, owned.Ownership = identity.ByLabels, identity.ByOwner
	dp.index.Upsert(bare)
	w := monitoredWorkload(dp, bare.ID)
	dp.insert(w)
	if _, err := dp.desired.Mirror(func(p *desired.Plan) {
		p.ProposeLabels("shop", map[string]string{"": "enforce", "cart": "alert"}, &change.Options{})
	}); err != nil {
		t.Fatal(err)
	}
	if _, err := w.gatherFacts(&w.handle); err != nil {
		t.Fatal(err)
	}
	w.inputs = w.handle.inputs
	dp.affectedWorkloads(math.MaxUint64)
	if dp.index.Upsert(owned); len(dp.affectedWorkloads(math.MaxUint64)) != 1 {
		t.Errorf("the pod stays in mode %s", w.inputs.mode)
	}
}

// A reconcile for one change also applies the later ones that it finds. The workload is woken exactly if its sides are
// outdated.
func TestAppliedChangesWakeNoWorkload(t *testing.T) {
	rnd := rand.New(rand.NewPCG(testseed.Get(t), 52))
	dp := testManager(t)
	applyPolicy(t, dp.desired, cartFromWeb)
	dp.index.Upsert(shopWorkload(0, "cart"))
	w := monitoredWorkload(dp, "cart-0")
	dp.insert(w)
	var active policy.Sides
	reconcile := func() {
		f, err := w.gatherFacts(&w.handle)
		if err != nil {
			t.Fatal(err)
		}
		w.inputs = w.handle.inputs
		active = f.sides
	}
	reconcile()
	for step := range 200 {
		if peer := shopWorkload(1+rnd.IntN(5), "web"); !dp.index.Withdraw(peer.ID, peer.Source) {
			dp.index.Upsert(peer)
		}
		early := rnd.IntN(2) == 0
		if early {
			reconcile()
		}
		woken := len(dp.affectedWorkloads(math.MaxUint64)) > 0
		if woken == early {
			t.Fatalf("step %d: woken is %v after a reconcile: %v", step, woken, early)
		}
		if woken {
			reconcile()
		}
		view := dp.index.View()
		want := dp.desired.Snapshot().Policies.Set.Entries(view, view.Workload(w.id))
		if !active.Ingress.Entries.Equal(want.Ingress.Entries) {
			t.Fatalf("step %d: entries %v, want %v", step, active.Ingress.Entries, want.Ingress.Entries)
		}
	}
}

// The cache of affected workloads gives the uncached result for any recent pair of views.
func TestAffectedCache(t *testing.T) {
	rnd := rand.New(rand.NewPCG(testseed.Get(t), 54))
	dp := testManager(t)
	applyPolicy(t, dp.desired, cartFromWeb)
	set := dp.desired.Snapshot().Policies.Set
	dp.index.Upsert(shopWorkload(0, "cart"))
	views := []*identity.View{dp.index.View()}
	var cache affected
	for step := range 100 {
		if pod := shopWorkload(1+rnd.IntN(3), []string{"web", "db", "log"}[rnd.IntN(3)]); !dp.index.Withdraw(pod.ID, pod.Source) {
			dp.index.Upsert(pod)
		}
		views = append(views, dp.index.View())
		for range 20 {
			to := len(views) - 1 - rnd.IntN(10)/9
			view := views[to]
			from := views[max(0, to-rnd.IntN(2*maxAffected))].Generation
			cart := view.Workload("cart-0")
			if got, want := cache.since(set, view, from).Includes(cart), set.Affected(view, view.Since(from)).Includes(cart); got != want {
				t.Fatalf("step %d: affected since generation %d is %v, want %v", step, from, got, want)
			}
			if len(cache.results) > maxAffected {
				t.Fatalf("step %d: %d results are cached", step, len(cache.results))
			}
		}
	}
}

func TestTableStaysSorted(t *testing.T) {
	rnd := rand.New(rand.NewPCG(testseed.Get(t), 53))
	var workloads table
	for step := range 200 {
		id := fmt.Sprint(rnd.IntN(8))
		if w := workloads.lookup(id); w != nil && rnd.IntN(2) == 0 {
			workloads.delete(w)
		} else {
			workloads.insert(&workload{id: id})
		}
		var want []*workload
		for _, id := range slices.Sorted(maps.Keys(workloads.workloads)) {
			want = append(want, workloads.lookup(id))
		}
		clear(workloads.all()) // callers may modify the result
		if !slices.Equal(workloads.all(), want) {
			t.Fatalf("step %d: the list differs from the table", step)
		}
	}
}

// monitoredWorkload returns a workload without a namespace, whose facts can be gathered.
func monitoredWorkload(dp *Manager, id string) *workload {
	w := &workload{dp: dp, id: id, log: dp.log}
	w.createMonitors()
	return w
}
