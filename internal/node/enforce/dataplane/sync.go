package dataplane

import (
	"context"
	"math"
	"slices"
)

// Sync is like SyncOwnRules, but does not count a workload while the kernel refuses a table on the node that it needs.
func (dp *Manager) Sync(ctx context.Context, cause string) int {
	synced := dp.SyncOwnRules(ctx, cause)
	for _, w := range dp.all() {
		if w.refusal() != nil && w.Active().err == nil {
			synced--
		}
	}
	return max(synced, 0)
}

// SyncOwnRules reconciles the workloads that are not up to date, waits until they finish or ctx ends, and returns how
// many of all workloads are up to date. A starting pod waits for no more than that, so a refused table delays none.
func (dp *Manager) SyncOwnRules(ctx context.Context, cause string) int {
	dp.syncSharedAddresses()
	all := dp.all()
	outdated := dp.outdated(all)
	wait := startSync(cause, outdated)
	synced := wait(ctx)

	// The local peers have now taken over the denials that moved to them.
	holding := slices.DeleteFunc(slices.Clone(outdated), func(w *workload) bool { return !w.held.Holding() })
	startSync(cause, holding)(ctx)
	return len(all) - len(outdated) + synced
}

// Reconcile schedules a reconcile of one workload.
func (dp *Manager) Reconcile(w Workload, cause string) { w.internal().schedule(cause) }

// ReconcileAll schedules a reconcile of every workload.
func (dp *Manager) ReconcileAll(cause string) {
	for _, w := range dp.all() {
		w.schedule(cause)
	}
}

func (dp *Manager) syncSharedAddresses() {
	dp.shared.Sync(dp.desired.Snapshot().Policies.Set, dp.index)
}

// ReconcilePeers schedules a reconcile of the workloads affected by identity changes.
func (dp *Manager) ReconcilePeers(cause string) {
	const sinceLastCall = math.MaxUint64 // later than every generation
	for _, w := range dp.affectedWorkloads(sinceLastCall) {
		w.schedule(cause)
	}
}

// startSync schedules a reconcile of some workloads. wait waits until they finish or ctx ends, and returns how many
// succeeded.
func startSync(cause string, list []*workload) (wait func(ctx context.Context) int) {
	results := make([]<-chan error, len(list))
	for i, w := range list {
		results[i] = w.requestSync(cause)
	}
	return func(ctx context.Context) (synced int) {
		for i, w := range list {
			if err := w.await(ctx, results[i]); err == nil {
				synced++
			} else if ctx.Err() != nil {
				break
			}
		}
		return synced
	}
}
