package desired

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/auditing"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// SyncTimeout limits how long a change waits for all workloads to apply it.
const SyncTimeout = 30 * time.Second

// ErrSkip is returned by an edit or check function to abandon a change that is not needed.
var ErrSkip = errors.New("change skipped")

// Update commits and applies the plan that edit produces. If edit returns an error, nothing is changed.
func (st *State) Update(ctx context.Context, cause string, edit func(*Plan) error) error {
	st.change.Lock()
	defer st.change.Unlock()
	p := st.newPlan(cause)
	if err := edit(p); err != nil {
		return err
	}
	if err := p.finish(); err != nil {
		return err
	}
	_, err := st.commitAndApply(ctx, p)
	return err
}

// Apply commits and applies an API request, unless check rejects its plan. It also returns the records that
// were sent to the cluster.
func (st *State) Apply(ctx context.Context, r api.ApplyRequest, check func(*Plan) error) (api.ApplyResult, []gossip.Record, error) {
	if IsSwitch(r) {
		return st.switchOn(ctx, r, st.now())
	}
	st.change.Lock()
	defer st.change.Unlock()
	if err := st.pending.Admit(&r); err != nil {
		return api.ApplyResult{}, nil, err
	}
	if (r.Do == api.DoRollback || r.Do == api.DoUndo) && st.undone != nil {
		return api.ApplyResult{}, nil, api.Errorf(api.Conflict,
			"the unconfirmed change is undone already, which is not stored yet; see: bulkhead status")
	}
	p, err := st.planRequest(r, *st.PlanOptions())
	if err == nil {
		err = check(p)
	}
	if err != nil {
		return api.ApplyResult{}, nil, err
	}
	if p.Result.Workloads, err = st.commitAndApply(ctx, p); err != nil {
		return api.ApplyResult{}, nil, err
	}
	out := p.Result
	out.Generation = st.Snapshot().Generation
	out.Pending = st.PendingRow()
	if p.committed != 0 {
		out.Change = p.committed
		out.Undo = command.Undo(p.committed).String()
	}
	return out, p.Records, nil
}

// Mirror activates changes to policies and mode labels of the Kubernetes API, which have no generation because the API
// server stores them. It returns nil if nothing changed. The caller synchronizes the workloads and then calls Mirrored.
func (st *State) Mirror(edit func(*Plan)) (*Plan, error) {
	st.change.Lock()
	defer st.change.Unlock()
	p := st.newPlan(store.SourceKubernetes)
	edit(p)
	if err := p.finish(); err != nil || len(p.Diff)+len(p.Relabeled) == 0 {
		return nil, err
	}
	if len(p.Relabeled) > 0 {
		st.storeModeLabels(p.Modes.Labels)
	}
	st.makeCurrent(p)
	if err := st.store.Commit(store.Change{Evidence: p.Change.Evidence}); err != nil {
		st.log.Warn("evidence of removed shadows not deleted", "err", err)
	}
	return p, nil
}

// Mirrored records that the workloads have applied a plan from Mirror, with the delay of each changed object.
func (st *State) Mirrored(p *Plan, begin time.Time, synced int, lags []time.Duration) {
	for _, lag := range lags {
		st.changes.Observe(lag.Seconds())
	}
	st.hooks.Applied(p, begin, synced)
}

// CommitEvidence stores the shadow evidence that collect returns. No change runs in between, so evidence that a
// change has deleted is never written back.
func (st *State) CommitEvidence(collect func() map[string]*store.Evidence) error {
	st.change.Lock()
	defer st.change.Unlock()
	return st.store.Commit(store.Change{Evidence: collect()})
}

// commitAndApply commits a plan and then applies it, so that a full disk changes nothing except the emergency switch. It
// returns how many workloads have applied it. The caller holds the change lock.
func (st *State) commitAndApply(ctx context.Context, p *Plan) (synced int, err error) {
	p.Planned = time.Now()
	// Store an unstored change of the emergency switch first, so that it precedes this plan in the policy history. If that
	// fails, storeModes sets a warning in the status.
	_ = st.storeModes(p.ModesBefore)
	st.numberGeneration(ctx, p)
	if err := st.commit(p); err != nil {
		// The switch is lifted even if that cannot be stored.
		liftAnyway := p.Cause == causeLift && p.confirm == 0 && errors.As(err, new(storeError))
		if !liftAnyway {
			return 0, err
		}
		st.hooks.Replicator.Publish(p.Records)
		st.unstored.Store(&unstoredSwitch{caller: context.WithoutCancel(ctx), plan: p})
		p.Change.Generation = nil
		p.Result.Warnings = append(p.Result.Warnings, notStored(err))
	}
	p.Stored = time.Now()
	st.noteStored(p)
	synced = st.activate(ctx, p)
	clearsPending := p.Change.Pending != nil && *p.Change.Pending == nil
	if clearsPending {
		// This follows the activation, so that a client that sees no pending change also sees the new state.
		st.pending.Set(nil)
	}
	return synced, nil
}

// numberGeneration assigns the next generation to a plan that changes something.
func (st *State) numberGeneration(ctx context.Context, p *Plan) {
	stampSwitch(ctx, p, st.now())
	if g := p.Change.Generation; g != nil {
		st.assignNumber(p, g)
		g.Who = p.who
		auditing.SetAuthor(ctx, g)
		if p.confirm > 0 {
			pending := st.pending.Deadline(g, p.confirm)
			p.Change.Pending = &pending
		}
		p.Change.Audit = st.auditPlan(ctx, p)
	}
}

// noteStored records that a plan is committed.
func (st *State) noteStored(p *Plan) {
	if g := p.Change.Generation; g != nil {
		p.committed = g.Number
		st.clock.newest.Store(g.Time.UnixNano())
		if g.Combines > 0 {
			st.combined.Store(g.Number)
		}
		if !p.Remote {
			st.announceNumber(g.Number)
		}
	}
	if p.Change.Pending != nil && *p.Change.Pending != nil {
		st.pending.Set(*p.Change.Pending)
	}
}

// activate makes a plan current and returns how many workloads have applied it.
func (st *State) activate(ctx context.Context, p *Plan) int {
	st.makeCurrent(p)
	if p.Remote {
		st.mergeLost(ctx, p.Records) // first, so that the workloads do not lose a change of this node for a moment
	}
	return st.syncWorkloads(ctx, p)
}

// syncWorkloads waits for the workloads to apply a plan that is current, and returns how many have.
func (st *State) syncWorkloads(ctx context.Context, p *Plan) int {
	begin := time.Now()
	limit := SyncTimeout
	if p.confirm > 0 { // the wait must end before the deadline, because the undo needs the change lock
		limit = min(limit, p.confirm)
	}
	// A stored change must reach the workloads even if the caller disconnects.
	wait, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	defer cancel()
	synced := st.hooks.Dataplane.Sync(wait, p.Cause)
	st.changes.Observe(time.Since(p.Began).Seconds())
	st.hooks.Applied(p, begin, synced)
	st.hooks.Replicator.MarkActive(p.Records, synced == st.hooks.Dataplane.Count())
	st.log.Info("change applied", "generation", st.Snapshot().Generation,
		"reason", p.Cause, "count", synced, "took", time.Since(begin))
	return synced
}

// commit stores a plan in one transaction and publishes it to the cluster. On error nothing is changed anywhere.
func (st *State) commit(p *Plan) error {
	st.publishing.Lock()
	drafts, err := st.draft(p)
	st.publishing.Unlock()
	if err != nil {
		return err
	}
	if !p.Remote {
		p.Records = drafts
		drafts = slices.Concat(drafts, st.draftLatest(p))
		p.Change.Said = drafts
	}
	if err := st.storePlan(p); err != nil {
		return storeError{api.Errorf(api.Internal, "%v", err)}
	}
	st.hooks.Replicator.Publish(drafts)
	return nil
}

// storeError is the error of a valid change that could not be written.
type storeError struct{ error }

func (e storeError) Unwrap() error { return e.error }

// draft returns the records that replicate a plan. The caller holds the publishing lock, which orders them with the
// emergency switch.
func (st *State) draft(p *Plan) ([]gossip.Record, error) {
	before := p.ModesBefore
	after := p.Modes
	if !st.current.Load().Modes.Switch.Same(before.Switch) { // a change of the switch overtook the plan
		before = st.underSwitch(p, before)
		after = st.underSwitch(p, after)
	}
	p.modeWrites = st.replicated().modeWrites(before, after)
	return st.hooks.Replicator.Prepare(p)
}

// makeCurrent publishes a plan as the current snapshot and notifies the subscribers.
func (st *State) makeCurrent(p *Plan) {
	st.alertExpired(p.Before, p.At)
	st.installPlan(p)
	st.releaseUnneededTime(p.After)
	st.dropUnreadable(p.replaces)
	st.updateKept()
	st.notify(p)
}

func (st *State) notify(p *Plan) {
	for _, notify := range st.subscribers {
		notify(p)
	}
}
