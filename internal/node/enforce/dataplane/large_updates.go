package dataplane

import (
	"context"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	// largeUpdate is the number of changed entries above which an update waits for its turn. Encoding a transaction
	// and reading rules back need temporary memory for each entry, in every workload that does so at the time.
	largeUpdate = 256
	// parallelLargeUpdates is how many of them run at once.
	parallelLargeUpdates = 2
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
