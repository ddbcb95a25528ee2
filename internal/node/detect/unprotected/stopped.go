package unprotected

import (
	"slices"
	"time"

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

// yieldToExemption takes from the record of a service the unused parts that a wide rule or its own mode keeps from it. A deletion
// may remove such an exemption first, and an installation may write it last.
func (w *Watcher) yieldToExemption(s *state.State, sub subject, running members) {
	r, unused := w.records[sub], w.unusedBy(sub)
	if unused == 0 || r.Alert.Kind == kindLost { // the trial that the alert suggests lowers the mode too
		return
	}
	var exempted parts
	workloads := r.withStandIns(running.workloadsOf(s, sub))
	for _, x := range workloads {
		opened := openedBy(s.Policies.Set, x)
		taken := unused & (opened | someRule) &^ partsBy(s.Policies.Set, x)
		if opened != 0 && taken != 0 && !w.sharesLoss(s, sub, x, running) {
			exempted |= taken
		}
	}
	if isDecided(s, sub.Service) {
		exempted |= protectionOf(s, sub, workloads...).written // the rest was lost in another way
		if len(running[sub]) > 0 {                             // it would use none of them, whichever policies exist
			exempted = unused
		}
	}

	if exempted &= unused; exempted != 0 {
		r.Unused &^= exempted
		w.put(sub, r.withoutParts(exempted))
	}
}

// sharesLoss reports whether a wide rule of a workload has taken protection that another service has used. That is no exemption,
// and its undo would restrict the workload too.
func (w *Watcher) sharesLoss(s *state.State, sub subject, x *identity.Workload, running members) bool {
	for other := range running {
		f := w.compare(s, other, running)
		if other != sub && f.lost&^w.unusedBy(other) != 0 && slices.ContainsFunc(s.Policies.Set.Applying(x), f.isOpenedBy) {
			return true
		}
	}
	return false
}

// unusedBy returns the parts of a service that an exemption may take.
func (w *Watcher) unusedBy(sub subject) parts {
	r := w.records[sub]
	return r.Unused | r.Parts&w.unsettled[sub].firstUsed
}

// unsettled has the parts with which a service has only just begun to run.
type unsettled struct {
	gained    parts // by its old workloads, which may be only the first step of its deletion
	firstUsed parts // by its new workloads, which may have preceded their exemption
	at        time.Time
}

// noteFirstUse notes that some workloads run with unused parts. A node may still report a pod after its object is gone.
func (w *Watcher) noteFirstUse(s *state.State, sub subject, used parts, now time.Time) {
	u := w.unsettled[sub]
	if _, hasNew := w.startedAround(s, sub, w.records[sub].Since); hasNew {
		u.firstUsed |= used
	} else {
		u.gained |= used
	}
	u.at = now
	w.unsettled[sub] = u
}

// startedAround reports whether a service runs workloads from before a time, and from after it. It reads the view, because
// members omits replicas.
func (w *Watcher) startedAround(s *state.State, sub subject, at time.Time) (before, after bool) {
	for _, x := range s.View.In(sub.Namespace) {
		if x.Service == sub.Service && w.counts(s, x) {
			isNew := x.Since.After(at)
			before, after = before || !isNew, after || isNew
		}
	}
	return before, after
}

// noteReplacement treats a service as stopped if all workloads with a recent gain have ended. No check may have seen that.
func (w *Watcher) noteReplacement(s *state.State, sub subject) {
	if u := w.unsettled[sub]; u.gained != 0 {
		if hasOld, _ := w.startedAround(s, sub, u.at); !hasOld {
			w.markUnused(sub)
		}
	}
}

// noteUnsettled notes the gain of a running service before its record rises.
func (w *Watcher) noteUnsettled(c change, sub subject, workloads []*identity.Workload) {
	had := w.records[sub].Parts | protectionOf(c.before, sub, workloads...).active() // the record does not rise during a loss
	if gained := protectionOf(c.after, sub, workloads...).active() &^ had; gained != 0 {
		u := w.unsettled[sub]
		u.gained, u.at = u.gained|gained, c.at
		w.unsettled[sub] = u
	}
}

// markUnused records such a gain as unused, once its service has stopped.
func (w *Watcher) markUnused(sub subject) {
	if r, gained := w.records[sub], w.unsettled[sub].gained; r.Parts&gained != 0 {
		r.Unused, r.Untried = r.Unused|r.Parts&gained, true
		w.put(sub, r)
	}
	if u := w.unsettled[sub]; u.firstUsed != 0 { // the exemption may still follow
		w.unsettled[sub] = unsettled{firstUsed: u.firstUsed, at: u.at}
	} else {
		delete(w.unsettled, sub)
	}
}

// settleGains forgets the gains that their services have outlasted, and records those of the stopped ones as unused.
func (w *Watcher) settleGains(running members) {
	for sub, gain := range w.unsettled {
		if len(running[sub]) == 0 {
			w.markUnused(sub)
		}
		if w.checked.Sub(gain.at) >= settleTime {
			delete(w.unsettled, sub)
		}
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
