package desired

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// Rules expire by the wall clock. A daemon that starts with its clock before the newest generation has either lost the
// time, or the clock was ahead then. It assumes the former and holds the time of that generation, so that expired rules
// stay expired, unless one of these facts speaks for the clock:
//
//   - It has kept time since an earlier daemon of the same boot relied on it.
//   - Another node writes a change at the time that it shows.
//   - No rule expires between the two times, so holding would only disable new rules.

// clockSlack is how far two times may differ and still agree.
const clockSlack = time.Minute

// expiryClock is the state behind [State.ExpiryNow].
type expiryClock struct {
	newest atomic.Int64              // time of the newest generation, in Unix nanoseconds
	held   atomic.Pointer[time.Time] // nil while the clock is trusted
	anchor atomic.Pointer[clockAnchor]
}

// clockAnchor is a stored reading of a trusted clock.
type clockAnchor struct {
	At         policyhistory.Moment `json:"at"`
	Generation uint64               `json:"generation"` // the newest one then
}

// keptTime reports whether the clock has not fallen behind since the anchor. That is unknown after a reboot.
func (a *clockAnchor) keptTime(now policyhistory.Moment) bool {
	if a == nil || a.At.Boot != now.Boot {
		return false
	}
	expected := a.At.Wall.Round(0).Add(now.SinceBoot - a.At.SinceBoot) // Round drops the monotonic reading
	return expected.Sub(now.Wall) <= clockSlack
}

// ExpiryNow returns the time against which rules expire.
func (st *State) ExpiryNow() time.Time {
	now := st.now()
	if held := st.clock.held.Load(); held != nil && held.After(now) {
		return *held
	}
	return now
}

// holdTime decides at the start whether to hold the time of the newest generation.
func (st *State) holdTime(generation uint64, at time.Time) {
	var anchor *clockAnchor
	if err := store.ReadValue(st.store, store.ClockAnchor, &anchor); err != nil {
		anchor = nil
	}
	st.clock.anchor.Store(anchor)
	if at.IsZero() {
		return
	}
	st.clock.newest.Store(at.UnixNano())

	if anchor != nil && anchor.Generation == generation && anchor.At.Wall.Before(at) {
		at = anchor.At.Wall // the clock was corrected after that generation
	}
	if now := st.moment(); now.Boot == "" || !anchor.keptTime(now) {
		st.clock.held.Store(&at)
	}
}

// heldExpired returns the rules that are expired by the held time, but not by the clock.
func (st *State) heldExpired(policies *Policies) []state.Expiry {
	held := st.clock.held.Load()
	if held == nil {
		return nil
	}
	end := policies.Ended(*held)
	return policies.Expiries[min(policies.Ended(st.now()), end):end]
}

// releaseUnneededTime trusts the clock if the held time keeps no rule expired.
func (st *State) releaseUnneededTime(policies *Policies) {
	if len(st.heldExpired(policies)) == 0 {
		st.clock.held.Store(nil)
	}
}

// confirmClock trusts the clock if another node has just changed a policy or a mode at the time that it shows.
func (st *State) confirmClock(records []gossip.Record) {
	confirms := func(rec gossip.Record) bool {
		return rec.Node != st.cfg.Node && st.now().Sub(rec.Time.Time()).Abs() <= clockSlack && !st.agrees(rec)
	}
	if st.clock.held.Load() != nil && slices.ContainsFunc(records, confirms) {
		st.clock.held.Store(nil)
	}
}

// watchClock warns while a time is held. Otherwise it stores a new anchor after a reboot, and when the clock was set back.
func (st *State) watchClock() {
	current := st.current.Load()
	st.releaseUnneededTime(current.Policies)
	now := st.moment()
	behind := st.ExpiryNow().Sub(now.Wall)
	st.health.WarnIf("clock", behind > clockSlack,
		"the clock is %v behind the newest change of policies: rules expire by the time of that change; "+
			"set the clock or, if it is right, remove the expired rules that bulkhead policy get lists", behind.Round(time.Second))
	if st.clock.held.Load() != nil {
		return
	}

	anchor := st.clock.anchor.Load()
	corrected := time.Unix(0, st.clock.newest.Load()).Sub(now.Wall) > clockSlack
	if anchor.keptTime(now) && (!corrected || anchor.Generation == current.Generation) {
		return
	}
	anchor = &clockAnchor{At: now, Generation: current.Generation}
	st.clock.anchor.Store(anchor)
	if err := store.PutValue(st.store, store.ClockAnchor, anchor); err != nil {
		st.log.Warn("reading of the clock not stored", "err", err)
	}
}

// checkExpiries refuses a plan with a new rule that only the held time would keep from taking effect.
func (st *State) checkExpiries(p *Plan) error {
	before := st.heldExpired(p.Before)
	added := slices.DeleteFunc(slices.Clone(st.heldExpired(p.After)), func(e state.Expiry) bool {
		return slices.ContainsFunc(before, func(old state.Expiry) bool { return old.At.Equal(e.At) })
	})
	if len(added) == 0 || len(before) == 0 {
		return nil
	}
	return api.Errorf(api.Conflict, "rule %s would be expired already, because the clock is behind the newest change, of %s; "+
		"set the clock or, if it is right, first remove the expired rule %s; nothing was changed",
		added[0].Rule, p.At.UTC().Format(time.RFC3339), before[0].Rule)
}
