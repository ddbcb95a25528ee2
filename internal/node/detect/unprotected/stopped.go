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
		added := protectionOf(c.after, sub, standIn...).active() &^ protectionOf(c.before, sub, standIn...).active() &^ r.Parts
		gained := added &^ r.Exempt.withheldIn(c.after, sub)
		r.Parts, r.Stray, r.Untried = r.Parts|gained, r.Stray && gained&isolation == 0, r.Untried || added != 0
		described := w.describe(c.after, standIn, r)
		r.Policies, r.ModeFrom = described.Policies, described.ModeFrom
	}

	hasSameSources := r.ModeFrom == known.ModeFrom && slices.Equal(r.Policies, known.Policies)
	if isRepaired || r.Parts != known.Parts || r.Untried != known.Untried || !hasSameSources {
		r.Missing = 0
		w.raise(sub, r, c.at)
	}
}

// exemption is what has kept protection from the last workload of a service. It is deleted with the service and returns with it,
// so a stopped service gains nothing by its absence.
type exemption struct {
	Opened  parts `json:"opened,omitempty"`  // by a wide rule
	OwnMode bool  `json:"ownMode,omitempty"` // that blocks nothing
}

func exemptionOf(s *state.State, sub subject, workloads []*identity.Workload) exemption {
	e := exemption{OwnMode: isDecided(s, sub.Service)}
	for _, x := range workloads {
		if opened := openedBy(s.Policies.Set, x); opened != 0 {
			e.Opened |= opened | someRule
		}
	}
	return e
}

// withheldIn returns the parts that the service would not have if the exemption returned. Another mode of its own replaces that.
func (e exemption) withheldIn(s *state.State, sub subject) parts {
	if e.OwnMode && s.Modes.Resolve(sub.Service).Source < state.FromAnnotation {
		return ^quarantined
	}
	return e.Opened
}

// unsettled has the parts that a running service has just gained by the end of an exemption. Its deletion may have begun with that.
type unsettled struct {
	parts  parts
	exempt exemption // before that
	at     time.Time
}

// noteUnsettled notes such a gain before the record of the service rises.
func (w *Watcher) noteUnsettled(c change, sub subject, workloads []*identity.Workload) {
	gain, isKnown := w.unsettled[sub]
	r := w.records[sub]
	if !isKnown {
		gain.exempt = r.Exempt
	}
	if gain.exempt == (exemption{}) {
		return
	}
	if added := protectionOf(c.after, sub, workloads...).active() &^ r.Parts & gain.exempt.withheldIn(c.after, sub); added != 0 {
		w.unsettled[sub] = unsettled{gain.parts | added, gain.exempt, c.at}
	}
}

// dropUnsettled takes such a gain from the record of a service that has stopped, so that it can return with its exemption.
func (w *Watcher) dropUnsettled(sub subject) {
	if r, gain := w.records[sub], w.unsettled[sub]; r.Parts&gain.parts != 0 {
		r.Parts, r.Groups, r.Exempt, r.Untried = r.Parts&^gain.parts, slices.Clone(r.Groups), gain.exempt, true
		for i := range r.Groups {
			r.Groups[i].Parts &^= gain.parts
		}
		w.put(sub, r)
	}
	delete(w.unsettled, sub)
}

// settleGains keeps the gains of the services that have outlasted them, and drops those of the stopped ones.
func (w *Watcher) settleGains(running members) {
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
