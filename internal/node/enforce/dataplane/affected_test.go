package dataplane

import (
	"fmt"
	"log/slog"
	"math"
	"net/netip"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const cartFromWeb = `apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata: {name: cart, namespace: shop}
spec:
  podSelector: {matchLabels: {app: cart}}
  ingress: [{from: [{podSelector: {matchLabels: {app: web}}}]}]
`

func shopWorkload(i int, app string) identity.Workload {
	return identity.Workload{
		ID: fmt.Sprintf("%s-%d", app, i), Namespace: "shop", Name: fmt.Sprintf("%s-%d", app, i), Labels: identity.Labels{"app": app},
		Addrs: []netip.Addr{netip.AddrFrom4([4]byte{10, 0, 0, app[0] + byte(i)})}, Source: identity.SourceGossip,
	}
}

// TestConcerned verifies that a change wakes only the workloads whose sides it can affect, and that the others stay up
// to date after more changes than a view remembers.
func TestConcerned(t *testing.T) {
	d := testManager(t, cartFromWeb)
	set := d.desired.Snapshot().Policies.Set
	w := &workload{dp: d, id: "cart-0", log: slog.New(slog.DiscardHandler)}
	d.insert(w)
	d.index.Upsert(shopWorkload(0, "cart"))
	g := &nsHandle{}
	look := func() policy.Sides { v := d.index.View(); return w.sides(g, set, set, v, v.Workload(w.id)) }
	if got := d.affectedWorkloads(math.MaxUint64); len(got) != 1 {
		t.Fatalf("%d workloads are told at first, want 1", len(got))
	}
	first := look()
	for i := range 600 {
		if d.index.Upsert(shopWorkload(i%100, []string{"db", "log"}[i/100%2])); i%200 == 0 {
			d.index.Withdraw("db-0", identity.SourceGossip)
		}
		if got := d.affectedWorkloads(math.MaxUint64); len(got) != 0 {
			t.Fatalf("change %d is told to a workload that no rule of it concerns", i)
		}
	}
	if second := look(); !second.Ingress.Entries.Same(first.Ingress.Entries) {
		t.Error("sides were worked out anew")
	}
	d.index.Upsert(shopWorkload(0, "web"))
	if got := d.affectedWorkloads(math.MaxUint64); len(got) != 1 {
		t.Error("a workload that a rule means: nobody is told")
	}
	if third := look(); third.Ingress.Entries.Len() != first.Ingress.Entries.Len()+1 {
		t.Errorf("a workload that a rule means: %+v", third)
	}
}

// TestSidesFollowChanges: a change that concerns a workload gives it other sides; one that does not
// leaves them where they are; the periodic verification reports and repairs a missed change.
func TestSidesFollowChanges(t *testing.T) {
	var log strings.Builder
	d := testManager(t, cartFromWeb)
	set := d.desired.Snapshot().Policies.Set
	w := &workload{dp: d, id: "cart-0", log: slog.New(slog.NewTextHandler(&log, nil))}
	d.index.Upsert(shopWorkload(0, "cart"))
	d.index.Upsert(shopWorkload(0, "web"))
	g := &nsHandle{}
	look := func() policy.Sides {
		v := d.index.View()
		got := w.sides(g, set, set, v, v.Workload(w.id))
		if want := set.Entries(v, v.Workload(w.id)); !got.Equal(want) {
			t.Fatalf("sides are %+v, want %+v", got, want)
		}
		return got
	}
	same := func(a, b policy.Sides) bool { return a.Ingress.Entries.Same(b.Ingress.Entries) }
	first := look()
	d.index.Upsert(shopWorkload(0, "db"))
	if !same(first, look()) {
		t.Error("a workload that no rule means: sides were worked out anew")
	}
	d.index.Upsert(shopWorkload(1, "web"))
	second := look()
	if same(first, second) || second.Ingress.Entries.Len() != first.Ingress.Entries.Len()+1 {
		t.Errorf("a workload that a rule means: %+v", second)
	}
	d.index.Withdraw("web-0", identity.SourceGossip)
	if third := look(); third.Ingress.Entries.Len() != first.Ingress.Entries.Len() {
		t.Errorf("a workload that a rule meant has gone: %+v", third)
	}
	now := time.Now()
	w.verifySides(g, now)
	w.verifySides(g, now.Add(2*verifyEvery))
	if log.Len() > 0 {
		t.Errorf("the verification found nothing, and says: %s", &log)
	}
	d.index.Upsert(shopWorkload(2, "web"))
	g.basis.generation = d.index.Generation() // as if the change had been missed
	g.basis.compiler.Skip(d.index.View())
	if w.verifySides(g, now.Add(2*verifyEvery+sweepEvery)); log.Len() > 0 {
		t.Errorf("a sweep compiled the sides before the verification was due: %s", &log)
	}
	w.verifySides(g, now.Add(4*verifyEvery))
	look()
	if !strings.Contains(log.String(), "out of date") {
		t.Errorf("the sweep does not tell of sides that were wrong: %s", &log)
	}
}

// TestSidesOfConcurrentWorkloads updates workloads that share their rules, each at its own pace.
func TestSidesOfConcurrentWorkloads(t *testing.T) {
	d := testManager(t, cartFromWeb)
	set := d.desired.Snapshot().Policies.Set
	var workloads sync.WaitGroup
	for i := range 8 {
		d.index.Upsert(shopWorkload(i, "cart"))
		workloads.Go(func() {
			w, g := &workload{dp: d, id: fmt.Sprint("cart-", i)}, &nsHandle{}
			for k := range 100 {
				if peer := shopWorkload((i+k)%20, "web"); !d.index.Upsert(peer) {
					d.index.Withdraw(peer.ID, peer.Source)
				}
				v := d.index.View()
				runtime.Gosched()
				if got, want := w.sides(g, set, set, v, v.Workload(w.id)), set.Entries(v, v.Workload(w.id)); !got.Equal(want) {
					t.Errorf("%s: sides are %+v, want %+v", w.id, got, want)
					return
				}
			}
		})
	}
	workloads.Wait()
}

// TestOneReconcileServesEarlierRequests: a request between the wake-up and the start of a reconcile needs no second one.
func TestOneReconcileServesEarlierRequests(t *testing.T) {
	w := &workload{dp: testManager(t), id: "cart-0", reconciles: make(chan struct{}, 1)}
	w.schedule("first")
	<-w.reconciles
	w.requestSync("second")
	r := w.takeRequests()
	if len(r.waiters) != 1 || len(w.reconciles) != 0 {
		t.Errorf("%d waiters are served and %d more reconciles are due, want 1 and 0", len(r.waiters), len(w.reconciles))
	}
	w.schedule("third")
	if len(w.reconciles) != 1 {
		t.Error("a request during a reconcile causes no further one")
	}
}
