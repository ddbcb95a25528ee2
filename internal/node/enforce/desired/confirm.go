package desired

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// moment returns the wall clock and the time since boot.
func (st *State) moment() policyhistory.Moment {
	m := policyhistory.Moment{Wall: st.now()}
	var ts unix.Timespec
	if id := store.BootID(); id != "" && unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts) == nil {
		m.Boot = id
		m.SinceBoot = time.Duration(ts.Nano())
	}
	return m
}

// PendingRow returns the change that awaits confirmation, or nil.
func (st *State) PendingRow() *api.Pending { return st.pending.Row() }

// Confirm keeps the change that awaits confirmation.
func (st *State) Confirm(ctx context.Context, r api.ConfirmRequest) (api.Pending, error) {
	st.change.Lock()
	defer st.change.Unlock()
	row, err := st.pending.Confirmable(r.Generation, st.policyHistory())
	if err != nil {
		return row, err
	}
	c := store.Change{
		Pending: new(*store.Pending), // a pointer to nil deletes the stored one
		Settled: map[uint64]string{row.Generation: policyhistory.StateConfirmed},
		Audit:   st.audit.Entry(ctx, "confirm"),
	}
	c.Audit.Generation = row.Generation
	if err := st.store.Commit(c); err != nil {
		return api.Pending{}, api.Errorf(api.Internal, "%v", err)
	}
	st.pending.Set(nil)
	st.log.Info("confirmed", "generation", row.Generation)
	return row, nil
}

// planDecline reverts the pending change.
func (st *State) planDecline(pending *store.Pending, cause string) (*Plan, error) {
	p := st.newPlan(fmt.Sprintf("%s: generation %d", cause, pending.Generation))
	p.Reverted = []policyhistory.Identity{st.Identify(pending.Generation)}
	p.Result.Undone = pending.Generation
	p.Change.Pending = new(*store.Pending) // a pointer to nil deletes the stored one
	p.Change.Settled = map[uint64]string{pending.Generation: policyhistory.StateRolledBack}
	return p, st.policyHistory().Decline(&p.Plan, pending.Generation)
}

// undo reverts a change whose deadline has passed, in the whole cluster, even if the store cannot be written. The change
// then stays pending, so that this daemon or the next one tries again.
func (st *State) undo(pending *store.Pending) {
	st.change.Lock()
	defer st.change.Unlock()
	if st.pending.Get() != pending {
		return // it was confirmed or declined meanwhile
	}
	err := st.tryUndo(pending)
	switch {
	case err == nil:
		st.health.Warn("confirm", "")
		st.log.Warn("undone", "generation", pending.Generation, "reason", policyhistory.CauseDeadline)
	case st.undone != nil:
		st.health.Warn("confirm",
			fmt.Sprintf("generation %d was not confirmed; it is undone, which is not stored yet: %v", pending.Generation, err))
	default:
		st.health.Warn("confirm",
			fmt.Sprintf("generation %d was not confirmed and cannot be undone: %v; undo it by hand", pending.Generation, err))
	}
}

func (st *State) tryUndo(pending *store.Pending) error {
	if st.undone != nil {
		return st.storeUndone()
	}
	p, err := st.planDecline(pending, policyhistory.CauseDeadline)
	if err == nil {
		err = p.finish()
	}
	if err != nil {
		return err
	}
	ctx := context.Background()
	_, err = st.commitAndApply(ctx, p)
	if errors.As(err, new(storeError)) { // activate the undo anyway; the next call stores it
		st.hooks.Replicator.Publish(p.Records)
		st.activate(ctx, p)
		st.undone = p
	}
	return err
}

// storeUndone stores an undo that is already active, without overwriting what has changed since.
func (st *State) storeUndone() error {
	p := st.undone
	now := st.current.Load()
	for _, changed := range state.DiffPolicies(p.After.ByRef, now.Policies.ByRef) {
		delete(p.Change.Put, changed.StoreKey())
		p.Change.Delete = slices.DeleteFunc(p.Change.Delete, func(key string) bool { return key == changed.StoreKey() })
	}
	p.Modes = now.Modes
	p.Change.Said = slices.DeleteFunc(slices.Clone(p.Records), func(rec gossip.Record) bool {
		latest, _ := st.replicated().get(rec.ID())
		return latest.Time > rec.Time
	})
	st.numberGeneration(context.Background(), p)
	if err := st.storePlan(p); err != nil {
		return err
	}
	st.noteStored(p)
	st.swapSnapshot(func(next *Snapshot) { next.Generation = max(next.Generation, p.committed) })
	st.undone = nil
	st.pending.Set(nil)
	return nil
}
