package unprotected

import (
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
)

// A service that is deleted with its exemption, such as a wide rule under a default deny, seems to gain protection, and to lose
// that when both are installed again. The record therefore marks the parts that no workload has run with for long.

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
	old       []*identity.Workload // with the gain; a new one may have started before it too, if it was reported late
}

// noteFirstUse notes that some workloads run with unused parts. A node may still report a pod after its object is gone.
func (w *Watcher) noteFirstUse(s *state.State, sub subject, used parts, now time.Time) {
	u, replicas := w.unsettled[sub], w.replicasOf(s, sub)
	isNew := func(x *identity.Workload) bool { return x.Since.After(w.records[sub].Since) }
	if slices.ContainsFunc(replicas, isNew) {
		u.firstUsed |= used
	} else if gained := used &^ u.firstUsed; gained != 0 { // otherwise each replacement of the pods would prolong the gain
		u.gained, u.old = u.gained|gained, replicas
	}
	u.at = now
	w.unsettled[sub] = u
}

// replicasOf returns all running workloads of a service, also those that members omits.
func (w *Watcher) replicasOf(s *state.State, sub subject) (list []*identity.Workload) {
	for _, x := range s.View.In(sub.Namespace) {
		if x.Service == sub.Service && w.counts(s, x) {
			list = append(list, x)
		}
	}
	return list
}

// noteReplacement treats a service as stopped if all workloads with a recent gain have ended. No check may have seen that.
func (w *Watcher) noteReplacement(s *state.State, sub subject) {
	u := w.unsettled[sub]
	if u.gained == 0 {
		return
	}

	// The ID of a pod depends on who reports it, a container can be renamed, and a StatefulSet uses its names again.
	precedes := func(x *identity.Workload) bool { return !x.Since.After(u.at) }
	isOld := func(x *identity.Workload) bool {
		return precedes(x) && slices.ContainsFunc(u.old, func(o *identity.Workload) bool { return o.Name == x.Name || o.ID == x.ID })
	}
	replicas := w.replicasOf(s, sub)
	if len(replicas) == 0 || slices.ContainsFunc(replicas, isOld) {
		return
	}

	if !slices.ContainsFunc(replicas, precedes) {
		w.markUnused(sub)
		w.unsettled[sub] = unsettled{firstUsed: u.firstUsed | u.gained, at: u.at}
	} else if w.env.Now().Sub(u.at) < settleTime { // one that was reported late may be new, or end with the old ones
		u.firstUsed |= u.gained
		w.unsettled[sub] = u
	}
}

// noteUnsettled notes the gain of a running service before its record rises.
func (w *Watcher) noteUnsettled(c change, sub subject, workloads []*identity.Workload) {
	had := w.records[sub].Parts | protectionOf(c.before, sub, workloads...).active() // the record does not rise during a loss
	if gained := protectionOf(c.after, sub, workloads...).active() &^ had; gained != 0 {
		u := w.unsettled[sub]
		u.gained, u.at = u.gained|gained, c.at
		u.old = w.replicasOf(c.after, sub)
		w.unsettled[sub] = u
	}
}

// markUnused records what the old workloads of a stopped service have only just gained as unused.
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
