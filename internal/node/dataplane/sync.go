package dataplane

import (
	"context"
	"math"
)

// Sync reconciles the workloads that are not up to date, waits until they finish or ctx ends, and returns how many of
// all workloads are up to date.
func (dp *Manager) Sync(ctx context.Context, cause string) int {
	dp.syncSharedAddresses()
	all := dp.all()
	outdated := dp.outdated(all)
	return len(all) - len(outdated) + awaitAll(ctx, outdated, wantAll(cause, outdated))
}

// Reconcile schedules a reconcile of one workload.
func (dp *Manager) Reconcile(w Workload, cause string) { w.internal().kick(cause) }

// ReconcileAll schedules a reconcile of every workload.
func (dp *Manager) ReconcileAll(cause string) {
	for _, w := range dp.all() {
		w.kick(cause)
	}
}

func (dp *Manager) syncSharedAddresses() {
	dp.shared.Sync(dp.desired.Snapshot().Policies.Set, dp.index)
}

// syncPeers reconciles the workloads affected by identity changes since a generation. wait waits for them.
func (dp *Manager) syncPeers(cause string, since uint64) (wait func(context.Context)) {
	peers := dp.concerned(since)
	answers := wantAll(cause, peers)
	return func(ctx context.Context) { awaitAll(ctx, peers, answers) }
}

// ReconcilePeers schedules a reconcile of the workloads affected by identity changes.
func (dp *Manager) ReconcilePeers(cause string) {
	for _, w := range dp.concerned(math.MaxUint64) {
		w.kick(cause)
	}
}

func wantAll(cause string, all []*workload) []<-chan error {
	answers := make([]<-chan error, len(all))
	for i, w := range all {
		answers[i] = w.requestSync(cause)
	}
	return answers
}

func awaitAll(ctx context.Context, all []*workload, answers []<-chan error) int {
	held := 0
	for i, w := range all {
		select {
		case err := <-answers[i]:
			if err == nil {
				held++
			}
		case <-w.done:
		case <-ctx.Done():
			return held
		}
	}
	return held
}
