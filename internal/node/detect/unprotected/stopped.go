package unprotected

import (
	"maps"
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
		if gained := gainedBy(c, sub, standIn[0]) &^ r.Parts; gained != 0 {
			r.Parts, r.Stray = r.Parts|gained, r.Stray && gained&isolation == 0
			w.early[sub] = recentGain{gained | w.early[sub].parts, c.at}
		}
		added := protectionOf(c.after, sub, standIn...).active() &^ protectionOf(c.before, sub, standIn...).active()
		r.Untried = r.Untried || added&^known.Parts != 0 // also by the end of an exemption
		described := w.describe(c.after, standIn, r)
		r.Policies, r.ModeFrom = described.Policies, described.ModeFrom
	}

	hasSameSources := r.ModeFrom == known.ModeFrom && slices.Equal(r.Policies, known.Policies)
	if isRepaired || r.Parts != known.Parts || r.Untried != known.Untried || !hasSameSources {
		r.Missing = 0
		w.raise(sub, r, c.at)
	}
}

// gainedBy returns the parts that a change gives to a stand-in. The end of an exemption gives none, because it is deleted with
// its service, and returns with it.
func gainedBy(c change, sub subject, x *identity.Workload) parts {
	if isDecided(c.before, sub.Service) && c.after.Modes.Resolve(sub.Service).Source < state.FromAnnotation {
		return 0
	}
	gained := protectionOf(c.after, sub, x).active() &^ protectionOf(c.before, sub, x).active()
	if opened := openedBy(c.before.Policies.Set, x) &^ openedBy(c.after.Policies.Set, x); opened != 0 {
		gained &^= opened | someRule
	}
	return gained
}

// recentGain has parts that a service has gained within settleTime. They may be only a step of its installation or deletion.
type recentGain struct {
	parts parts
	at    time.Time
}

// noteUnsettled notes what a running service gains by the end of an exemption, before its record rises.
func (w *Watcher) noteUnsettled(c change, sub subject, workloads []*identity.Workload) {
	if added := protectionOf(c.after, sub, workloads...).active() &^ w.records[sub].Parts; added != 0 {
		added &^= protectionOf(c.before, sub, workloads...).active() | gainedBy(c, sub, workloads[0])
		if added != 0 {
			w.unsettled[sub] = recentGain{added | w.unsettled[sub].parts, c.at}
		}
	}
}

// dropUnsettled takes such a gain from the record of a service that has stopped, so that it can return with its exemption.
func (w *Watcher) dropUnsettled(sub subject) {
	if r, gain := w.records[sub], w.unsettled[sub]; r.Parts&gain.parts != 0 {
		r.Parts, r.Groups, r.Untried = r.Parts&^gain.parts, slices.Clone(r.Groups), true
		for i := range r.Groups {
			r.Groups[i].Parts &^= gain.parts
		}
		w.put(sub, r)
	}
	delete(w.unsettled, sub)
}

// dropEarly takes from the record of a stopped service what it has just gained, if a change takes that again. An installation may
// write the exemption of a service last.
func (w *Watcher) dropEarly(c change, sub subject) {
	gain := w.early[sub]
	if c.at.Sub(gain.at) >= settleTime {
		delete(w.early, sub)
		return
	}
	r, standIn := w.records[sub], members{}.workloadsOf(c.after, sub)
	if taken := gain.parts & r.lostBy(c.after, sub, standIn...); taken != 0 {
		r.Parts &^= taken
		w.put(sub, r)
	}
}

// settleGains keeps the gains of the services that have outlasted them, and drops those of the stopped ones.
func (w *Watcher) settleGains(running members) {
	maps.DeleteFunc(w.early, func(sub subject, gain recentGain) bool {
		return len(running[sub]) > 0 || w.checked.Sub(gain.at) >= settleTime
	})
	for sub, gain := range w.unsettled {
		if len(running[sub]) == 0 {
			w.dropUnsettled(sub)
		} else if w.checked.Sub(gain.at) >= settleTime {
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
