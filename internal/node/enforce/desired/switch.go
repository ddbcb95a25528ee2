package desired

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/auditing"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The emergency switch is the one change that takes effect before it is stored and without the change lock. A plan that
// is in progress meanwhile counts as made before it.

// switchStoreWait is how long a request waits for the change lock in order to store the switch. If the wait times out,
// Run stores the switch later.
const switchStoreWait = time.Second

// unstoredSwitch describes a local change of the switch that is active but not stored.
type unstoredSwitch struct {
	caller context.Context // identifies the author
	plan   *Plan
}

// IsSwitch reports whether a request only turns the emergency switch on. No check can reject such a request.
func IsSwitch(r api.ApplyRequest) bool {
	learnAll := r.Do == api.DoApply && r.Mode == policy.Learn.String() && slices.Contains(r.Services, AllServices)
	nothingElse := len(r.Files) == 0 && !r.Prune && r.ConfirmWithin == ""
	return learnAll && nothingElse
}

// SwitchOnSince is like [State.Apply] for a request that [IsSwitch], and that was made while no daemon ran.
func (st *State) SwitchOnSince(ctx context.Context, r api.ApplyRequest, since time.Time) error {
	_, _, err := st.switchOn(ctx, r, since)
	return err
}

// switchOn turns the emergency switch on.
func (st *State) switchOn(ctx context.Context, r api.ApplyRequest, since time.Time) (api.ApplyResult, []gossip.Record, error) {
	p, err := st.publishSwitch(ctx, r, since)
	if err != nil {
		return api.ApplyResult{}, nil, err
	}
	out := p.Result
	out.Workloads = st.syncWorkloads(ctx, p)
	if err := st.storeSwitch(switchStoreWait); err != nil {
		out.Warnings = append(out.Warnings, notStored(err))
	}
	out.Generation = st.current.Load().Generation
	out.Pending = st.PendingRow()
	return out, p.Records, nil
}

// publishSwitch makes the switch current and sends it to the cluster.
func (st *State) publishSwitch(ctx context.Context, r api.ApplyRequest, since time.Time) (*Plan, error) {
	st.publishing.Lock()
	defer st.publishing.Unlock()
	p, err := st.planRequest(r, *st.PlanOptions())
	if err != nil {
		return nil, err
	}
	stampSwitch(ctx, p, since)
	p.Planned = time.Now()
	p.Stored = time.Now()
	if p.Records, err = st.draft(p); err != nil {
		return nil, err
	}
	st.hooks.Replicator.Publish(p.Records)
	st.unstored.Store(&unstoredSwitch{caller: context.WithoutCancel(ctx), plan: p})
	st.current.Store(st.current.Load().With(p.Before, p.Modes))
	return p, nil
}

// stampSwitch records the time and the author in a plan that turns the switch on.
func stampSwitch(ctx context.Context, p *Plan, since time.Time) {
	sw := p.Modes.Switch
	if sw == nil || !sw.Since.IsZero() {
		return
	}
	var g store.Generation
	auditing.SetAuthor(ctx, &g)
	sw.Since = since.Round(0) // the plan owns sw
	sw.Who = g.Who
	if sw.Same(p.ModesBefore.Switch) {
		sw.Since = sw.Since.Add(time.Nanosecond) // otherwise it would count as the previous switch
	}
}

// FollowSwitch turns the switch on if the replicated keys have it on. [State.ApplyRemote] lifts it.
func (st *State) FollowSwitch(ctx context.Context) {
	if st.followSwitch(ctx, st.replicated().overlayUnlifted) {
		_ = st.storeSwitch(0) // the status reports it, and Run retries
	}
}

// followSwitch activates the switch that overlay returns without storing it, and reports whether it has changed.
func (st *State) followSwitch(ctx context.Context, overlay func(*Modes) (*Modes, bool)) bool {
	st.publishing.Lock()
	p := st.newPlan(CauseCluster)
	rec, _ := st.replicated().get(SwitchID)
	p.Modes, _ = overlay(p.Modes)
	st.current.Store(st.current.Load().With(p.Before, p.Modes))
	st.publishing.Unlock()
	if p.Modes == p.ModesBefore {
		return false
	}
	p.Remote = true
	p.Records = []gossip.Record{rec}
	p.After = p.Before
	p.Planned = p.Began
	p.Stored = p.Began
	st.syncWorkloads(ctx, p)
	return true
}

func (st *State) replicated() replicated {
	if st.hooks.Replicator == nil {
		return replicated{}
	}
	return replicated{keys: st.hooks.Replicator.ReplicatedKeys()}
}

// underSwitch applies the current emergency switch to m, which are modes of the plan p. The switch may have changed
// since p was computed, because it does not wait for the change lock. The caller holds the publishing lock.
func (st *State) underSwitch(p *Plan, m *Modes) *Modes {
	if next, ok := st.replicated().overlayUnlifted(m); ok {
		return next
	}
	if sw := st.current.Load().Modes.Switch; sw != nil && !sw.Same(p.ModesBefore.Switch) {
		return m.SwitchedOn(sw.Since, sw.Who, nil)
	}
	return m
}

var errBusy = errors.New("another change is in progress")

func notStored(err error) string {
	return fmt.Sprintf("the change of the emergency switch is active, but not stored yet and lost if this daemon restarts: %v", err)
}

// storeSwitch stores the current switch if necessary. wait limits how long it waits for another change.
func (st *State) storeSwitch(wait time.Duration) error {
	if st.isStored(st.current.Load().Modes) {
		return nil
	}
	deadline := time.Now().Add(wait)
	for !st.change.TryLock() {
		if time.Now().After(deadline) {
			return errBusy
		}
		time.Sleep(10 * time.Millisecond)
	}
	defer st.change.Unlock()
	return st.storeModes(st.current.Load().Modes)
}

// isStored reports whether the store has the switch of m.
func (st *State) isStored(m *Modes) bool {
	return !st.unstored.Load().produced(m) && m.Switch.Equal(st.storedModes.Load().Switch)
}

// produced reports whether the switch of m is the result of this change. u may be nil.
func (u *unstoredSwitch) produced(m *Modes) bool {
	return u != nil && u.plan.Modes.Switch.Same(m.Switch)
}

// storeModes stores the difference from the stored modes to m as a generation. The caller holds the change lock.
func (st *State) storeModes(m *Modes) error {
	if st.isStored(m) {
		return nil
	}
	ctx := context.Background()
	p := st.newPlan(CauseCluster)
	u := st.unstored.Load()
	p.Modes = m

	// Namespaces and policies have declared modes since the last write, which are no part of this change.
	before := *st.storedModes.Load()
	before.Labels = m.Labels
	p.ModesBefore = before.Under(p.Before)

	if u.produced(m) {
		ctx = u.caller
		p.Cause = u.plan.Cause
		p.Reverted = u.plan.Reverted
		p.Message = u.plan.Message
		p.Records = u.plan.Records
	} else if rec, known := st.replicated().get(SwitchID); known {
		p.Remote = true
		p.who = rec.Node
		p.Records = []gossip.Record{rec}
	}
	if err := p.finish(); err != nil {
		return err
	}
	p.Change.Said = p.Records // so that the gossip state is not older than the modes after a crash
	st.numberGeneration(ctx, p)
	if err := st.storePlan(p); err != nil {
		st.health.Warn("emergency switch", notStored(err))
		return err
	}
	st.health.Warn("emergency switch", "") // clears the warning
	if !p.Remote {
		st.unstored.CompareAndSwap(u, nil)
		if latest := st.draftLatest(p); latest != nil {
			st.hooks.Replicator.Publish(latest)
		}
	}
	st.noteStored(p)
	st.swapSnapshot(func(next *Snapshot) { next.Generation = max(next.Generation, p.committed) })
	st.notify(p)
	return nil
}

// storePlan writes a plan to the store. It writes modes as the difference from the stored ones, which lack a switch
// that could not be stored.
func (st *State) storePlan(p *Plan) error {
	c := &p.Change
	if len(c.Modes) == 0 && c.DefaultMode == nil && p.Modes.Switch.Equal(p.ModesBefore.Switch) {
		return st.store.Commit(*c) // the plan changes no mode
	}
	c.Modes = map[string]*policy.Mode{}
	c.DefaultMode = nil
	c.Switch = &store.Switch{}
	for _, x := range state.DiffModes(st.storedModes.Load(), p.Modes) {
		if x.Service == state.All {
			c.DefaultMode = &x.After
		} else {
			c.Modes[x.Key()] = x.After
		}
	}
	if sw := p.Modes.Switch; sw != nil {
		c.Switch = &store.Switch{Since: sw.Since, Who: sw.Who, Covered: map[string]string{}}
		for s, mode := range sw.Covered {
			c.Switch.Covered[state.KeyName(s)] = mode.String()
		}
	}
	if err := st.store.Commit(*c); err != nil {
		return err
	}
	st.storedModes.Store(p.Modes)
	if st.unreadableModes { // the plan may have replaced them
		_, _, err := st.store.Modes()
		st.reportModes(err)
	}
	return nil
}

// restoreSwitch adds the stored switch to the stored modes, unless an earlier release has turned it off.
func (st *State) restoreSwitch(m *Modes) error {
	var stored store.Switch
	if err := store.ReadValue(st.store, store.EmergencySwitch, &stored); err != nil {
		return err
	}
	if stored.Since.IsZero() || !m.Emergency() {
		return nil
	}
	m.Switch = &state.Switch{Since: stored.Since, Who: stored.Who, Covered: map[identity.Service]policy.Mode{}}
	var errs []error
	for key, word := range stored.Covered {
		s, keyErr := state.ParseKey(key)
		mode, modeErr := store.ParseMode(word)
		errs = append(errs, keyErr, modeErr)
		if keyErr == nil {
			m.Switch.Covered[s] = mode
		}
	}
	return errors.Join(errs...)
}
