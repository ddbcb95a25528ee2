package record

import (
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/record/rowfile"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxUnwritten limits the rows of each kind other than calls that wait for the disk.
const maxUnwritten = 4096

// workload is what the Recorder knows about a workload of this node.
type workload struct {
	identity *identity.Workload
	period   api.ProtectionPeriod // the current one, without an end
	basis    basis                // of period

	active   rules
	previous rules // zero once no record of theirs can arrive

	losses  uint64    // see dataplane.Confirmed
	checked time.Time // when losses was read

	open   map[socket]*entry // at the last listing
	listed time.Time
	idle   bool // it has had no new TCP connection since
}

// basis has all that a workload's protection depends on. A replaced peer changes none of it, but reconciles every workload.
type basis struct {
	identity *identity.Workload
	attached bool
	policies *policy.Set
	mode     policy.Mode
	problem  string
}

// rules are the policies and the mode that a workload had for a time.
type rules struct {
	set          *policy.Set
	mode         policy.Mode
	quarantined  bool
	version      uint64    // counts the changes that concerned the workload
	since, until time.Time // as confirmed; zero for the first rules and for the active ones

	// The writes that these confirmed began earlier, and the kernel may have had the new rules from then on.
	earliestSince, earliestUntil time.Time
}

// Confirm records the active rules of a workload, or its end. It does no I/O.
func (r *Recorder) Confirm(id string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.followClockLocked()
	r.followOverridesLocked()
	me := r.env.Index.View().Workload(id)
	confirmed, attached := r.hooks.Rules(id) // under the lock, so that an older result cannot replace a newer one
	w := r.workloads[id]
	switch {
	case me == nil || (!attached && !lacksRules(me)):
		if w != nil {
			r.endPeriodLocked(w, now)
			r.closeLocked(w, nil, now)
			delete(r.workloads, id)
		}
		return
	case w == nil:
		w = &workload{checked: now}
		r.workloads[id] = w
	}

	r.origin.note(me, confirmed, me.Adopted && attached || w.identity == nil && !attached)
	w.identity = me
	w.follow(confirmed, now)
	if confirmed.Losses > w.losses { // a full set is noticed only when the counters are read
		r.addGapLocked(gapOf(me, api.Gap{
			Time: w.checked.Add(-dataplane.UsageEvery), Last: now,
			Reason: api.GapLost, Affects: api.RecordCalls, Count: confirmed.Losses - w.losses,
		}))
	}
	w.losses, w.checked = confirmed.Losses, now

	next := w.period
	if b := (basis{me, attached, confirmed.Policies, confirmed.Mode, confirmed.Problem}); b != w.basis {
		w.basis = b
		next = r.periodOf(b)
		next.Time = w.period.Time
	}

	// Periods also end on the hour, so that each file is complete without the earlier ones.
	if next != w.period || !now.Truncate(rowfile.FilePeriod).Equal(next.Time.Truncate(rowfile.FilePeriod)) {
		at := now
		if weakens(w.period, next) {
			at = ordered.Later(stamp(now.Add(-confirmed.Age)), w.period.Time)
		}
		r.endPeriodLocked(w, at)
		next.Time = at
		w.period = next
	}
}

// weakens reports whether a period protects less than the one before it. The time in which the kernel may have had
// either belongs to the weaker one.
func weakens(before, after api.ProtectionPeriod) bool {
	isolatesLess := before.Ingress && !after.Ingress || before.Egress && !after.Egress || after.AnyClient && !before.AnyClient
	return before.Status == api.ProtectionEnforced && (after.Status != api.ProtectionEnforced || isolatesLess)
}

// lacksRules reports whether a pod of this node runs although the daemon has not attached it.
func lacksRules(w *identity.Workload) bool {
	return !w.Local && w.Source == identity.SourceKube && state.Runs(w) && !w.Unready
}

// follow begins a new version if the mode or a policy of the workload has changed.
func (w *workload) follow(c dataplane.Confirmed, now time.Time) {
	if now.Sub(w.previous.until).Abs() > 2*dataplane.UsageEvery {
		w.previous = rules{}
	}
	if c.Policies == nil {
		return
	}
	if w.active.set != nil && (c.Mode != w.active.mode || !c.Policies.SameFor(w.active.set, w.identity)) {
		began := ordered.Later(stamp(now.Add(-c.Age)), w.active.since)
		w.previous = w.active
		w.previous.until, w.previous.earliestUntil = now, began
		w.active = rules{version: w.active.version + 1, since: now, earliestSince: began}
	}
	w.active.set, w.active.mode, w.active.quarantined = c.Policies, c.Mode, c.Quarantined
}

// periodOf returns the protection that confirmed rules give, without times.
func (r *Recorder) periodOf(b basis) api.ProtectionPeriod {
	w := b.identity
	p := api.ProtectionPeriod{Node: r.env.Config.Node, Workload: state.RulesKey(w), Service: w.Service.String()}
	switch {
	case !b.attached:
		p.Protection = api.Protection{Status: api.ProtectionNone, Reason: "the daemon has not attached it"}
	case b.problem != "":
		p.Protection = api.Protection{Status: api.ProtectionUnconfirmed, Reason: b.problem}
	default:
		restricted := state.RestrictionsBy(b.policies, w)
		p.Protection = state.ProtectionBy(b.policies, b.mode, w)
		p.Mode, p.Ingress, p.Egress, p.AnyClient = b.mode.String(), restricted.Ingress, restricted.Egress, restricted.AnyClient
	}
	return p
}

// endPeriodLocked queues the current period of a workload for writing.
func (r *Recorder) endPeriodLocked(w *workload, at time.Time) {
	r.progress.Revision++
	p := w.period
	p.Last = ordered.Later(at, p.Time)
	switch {
	case p.Time.IsZero() || !r.enabled():
		return
	case len(r.periods) >= maxUnwritten:
		r.addGapLocked(api.Gap{Time: p.Time, Last: p.Last, Reason: api.GapLost, Affects: api.RecordProtection, Count: 1})
	default:
		r.periods = append(r.periods, p)
	}
	routine.Wake(r.wake)
}

// unwrittenPeriodsLocked returns the queued periods, and the current ones up to now.
func (r *Recorder) unwrittenPeriodsLocked(now time.Time) []api.ProtectionPeriod {
	out := slices.Clone(r.periods)
	for _, w := range r.workloads {
		p := w.period
		p.Last = ordered.Later(now, p.Time)
		out = append(out, p)
	}
	return out
}

// pollWorkloads finds the changes that raise no event: lost records, rules that lag, and pods without rules.
func (r *Recorder) pollWorkloads() {
	r.mu.Lock()
	r.followClockLocked()
	r.followOverridesLocked()
	ids := slices.Collect(maps.Keys(r.workloads))
	r.mu.Unlock()

	view := r.env.Index.View()
	for _, w := range view.Workloads {
		if view.IsHere(w) {
			ids = append(ids, w.ID)
		}
	}
	for _, id := range ordered.Union(ids) {
		r.Confirm(id)
	}
}
