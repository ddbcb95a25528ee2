package unprotected

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
)

// A stopped service, such as a job between its runs, has a stand-in for its next workload. Its record follows what changes give
// to that, but it gets an alert only once a workload starts, because it may have been deleted.

// observeStopped is like observe for a stopped service and one change.
func (w *Watcher) observeStopped(c change, sub subject) {
	known, standIn := w.records[sub], members{}.workloadsOf(c.after, sub)
	workloads := known.withStandIns(standIn)
	if standIn == nil || known.lostBy(c.after, sub, workloads...) != 0 {
		return
	}

	// The lapse ends with a repair, but no workload has tried what that has left out.
	isRepaired := known.lostBy(c.before, sub, workloads...) != 0
	if isRepaired {
		w.noteUntried(w.compare(c.before, sub, nil), newComparison(c.after.View, c.after.Policies.Set))
	}

	// Nor has any tried a gain. The labels of the record stay those of the last workload.
	r := w.records[sub]
	isLasting := !w.checked.IsZero() && c.after.Modes.Resolve(sub.Service).Source != state.FromResponse // see follow and observe
	if isLasting && len(r.Groups) == 0 {
		gained := protectionOf(c.after, sub, standIn...).active() &^ protectionOf(c.before, sub, standIn...).active() &^ r.Parts
		r.Parts, r.Stray = r.Parts|gained, r.Stray && gained&isolation == 0
		r.Unused, r.Untried = r.Unused|gained, r.Untried || gained != 0
		described := w.describe(c.after, standIn, r)
		r.Policies, r.ModeFrom = described.Policies, described.ModeFrom
	}

	hasSameSources := r.ModeFrom == known.ModeFrom && slices.Equal(r.Policies, known.Policies)
	if isRepaired || r.Parts != known.Parts || r.Untried != known.Untried || !hasSameSources {
		r.Missing = 0
		w.raise(sub, r, c.at)
	}
}

// noteStart notes that a stopped service has got a new workload that lacks something. A short job does not outlast the wait,
// and its pod may have ended before any check.
func (w *Watcher) noteStart(s *state.State, sub subject) {
	l := w.lapses[sub]
	if l == nil || len(l.causes) == 0 || !l.since.IsZero() || sub.quarantine != "" {
		return
	}

	// A workload that starts with the cause may belong to a service that is being deleted.
	settled := l.causes[len(l.causes)-1].at.Add(settleTime)
	l.hasStarted = slices.ContainsFunc(s.View.In(sub.Namespace), func(x *identity.Workload) bool {
		return x.Service == sub.Service && x.Since.After(settled) && w.watches(s, x) && w.records[sub].lostBy(s, sub, x) != 0
	})
}
