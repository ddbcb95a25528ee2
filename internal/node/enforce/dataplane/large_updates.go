package dataplane

import (
	"context"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	// largeUpdate is the number of changed entries above which an update waits for its turn. Encoding a transaction
	// and reading rules back need temporary memory for each entry, in every workload that does so at the time.
	largeUpdate = 256
	// parallelLargeUpdates is how many of them run at once.
	parallelLargeUpdates = 2
	// parallelRewrites is how many workloads replace their chains at once, as all do after a change of mode. Each needs
	// temporary memory. Their guards share transactions, so a lower limit costs CPU time.
	parallelRewrites = 8
	// largeUpdateTurn ends a turn early, so that a namespace that does not respond cannot delay the others for long.
	largeUpdateTurn = 10 * time.Second
)

// turns limits the large updates that run at once to its capacity.
type turns chan struct{}

// await waits if the change between two sides is large and other large updates are running. The caller must call
// done after the update.
func (t turns) await(ctx context.Context, active, next policy.Sides) (done func()) {
	large := func(a, b policy.Side) bool {
		return a.Entries.DiffersByMore(b.Entries, largeUpdate) || a.Denied.DiffersByMore(b.Denied, largeUpdate)
	}
	if !large(active.Egress, next.Egress) && !large(active.Ingress, next.Ingress) {
		return func() {}
	}
	return t.take(ctx)
}

// awaitRewrite is like await, for an update that replaces active chains. A workload's first rules, a quarantine and a
// return to learn mode do not wait here.
func (t turns) awaitRewrite(ctx context.Context, active activeRules, next firewall.Spec, quarantined bool) (done func()) {
	urgent := !active.Valid || quarantined || next.Mode == policy.Learn
	if urgent || ruleset.SameShape(active.Spec, next) {
		return func() {}
	}
	return t.take(ctx)
}

// take waits for a turn, or until ctx ends. Calling done more than once is safe.
func (t turns) take(ctx context.Context) (done func()) {
	select {
	case t <- struct{}{}:
	case <-ctx.Done():
		return func() {}
	}
	release := sync.OnceFunc(func() { <-t })
	timer := time.AfterFunc(largeUpdateTurn, release)
	return func() {
		timer.Stop()
		release()
	}
}
