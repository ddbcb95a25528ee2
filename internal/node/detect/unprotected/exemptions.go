package unprotected

import (
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
)

// A service that is deleted with its exemption, such as a wide rule under a default deny, seems to gain protection, and to lose
// that when both are installed again. The record therefore marks the parts that no workload has run with for long.

// yieldToExemption takes from the record of a service the unused parts that a wide rule or its own mode keeps from it. A deletion
// may remove such an exemption first, and an installation may write it last.
func (w *Watcher) yieldToExemption(s *state.State, sub subject, running members) {
	r, unused := w.records[sub], w.unusedBy(s, sub)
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
		if other != sub && f.lost&^w.unusedBy(s, other) != 0 && slices.ContainsFunc(s.Policies.Set.Applying(x), f.isOpenedBy) {
			return true
		}
	}
	return false
}

// unusedBy returns the parts of a service that an exemption may take.
func (w *Watcher) unusedBy(s *state.State, sub subject) parts {
	r, u := w.records[sub], w.unsettled[sub]
	unused := r.Unused | r.Parts&u.firstUsed

	// An exemption may be renamed, or installed again with new pods, which can reach the daemon before its deletion does. If it
	// returns for an old pod, the deletion was reverted.
	isOld := func(x *identity.Workload) bool { return u.at.Sub(x.Since) >= settleTime }
	hasReturned := func(name api.PolicyName) bool { return textIn(s.Policies.Set, name) != "" }
	isRenamed := len(u.deleted) > 0 && !slices.ContainsFunc(u.deleted, hasReturned)
	if u.freed != 0 && (isRenamed || !slices.ContainsFunc(w.replicasOf(s, sub), isOld)) {
		unused |= r.Parts & u.freed
	}
	return unused
}

// unsettled has the parts with which a service has only just begun to run.
type unsettled struct {
	gained    parts // by its old workloads, which may be only the first step of its deletion
	firstUsed parts // by its new workloads, which may have preceded their exemption
	at        time.Time

	freed   parts            // those of gained that were unused, or that the deletion of an exemption has given to it
	deleted []api.PolicyName // the policies of that exemption
}

// noteFirstUse notes that some workloads run with unused parts. A node may still report a pod after its object is gone.
func (w *Watcher) noteFirstUse(s *state.State, sub subject, used parts, now time.Time) {
	u := w.unsettled[sub]
	isNew := func(x *identity.Workload) bool { return x.Since.After(w.records[sub].Since) }
	if slices.ContainsFunc(w.replicasOf(s, sub), isNew) {
		u.firstUsed |= used
	} else {
		gained := used &^ u.firstUsed // otherwise each replacement of the pods would prolong the gain
		u.gained, u.freed = u.gained|gained, u.freed|gained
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
	precedes := func(x *identity.Workload) bool { return !x.Since.After(u.at) }
	if u.gained != 0 && !slices.ContainsFunc(w.replicasOf(s, sub), precedes) {
		w.markUnused(sub)
		w.unsettled[sub] = unsettled{firstUsed: u.firstUsed | u.gained, at: u.at}
	}
}

// noteUnsettled notes the gain of a running service before its record rises.
func (w *Watcher) noteUnsettled(c change, sub subject, workloads []*identity.Workload) {
	had := w.records[sub].Parts | protectionOf(c.before, sub, workloads...).active() // the record does not rise during a loss
	if gained := protectionOf(c.after, sub, workloads...).active() &^ had; gained != 0 {
		u := w.unsettled[sub]
		u.gained, u.at = u.gained|gained, c.at

		if isDecided(c.before, sub.Service) && !hasOwnMode(c.after, sub.Service) {
			u.freed |= gained
		}
		if deleted := deletedFor(c, workloads); len(deleted) > 0 {
			if without := withValues(c.before, deleted); without != nil {
				u.freed |= gained & protectionOf(without, sub, workloads...).active()
				u.deleted = slices.AppendSeq(u.deleted, maps.Keys(deleted))
			}
		}
		w.unsettled[sub] = u
	}
}

// deletedFor returns an empty value for each policy of some workloads that a change has deleted.
func deletedFor(c change, workloads []*identity.Workload) map[api.PolicyName]string {
	deleted := map[api.PolicyName]string{}
	for _, x := range workloads {
		for _, p := range c.before.Policies.Set.Applying(x) {
			if c.after.Policies.Set.Find(p.Key()) == nil {
				deleted[api.PolicyName(p.Key())] = ""
			}
		}
	}
	return deleted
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
	for sub := range w.unsettled {
		if len(running[sub]) == 0 {
			w.markUnused(sub)
		}
		w.settleGain(sub, w.checked)
	}
}

func (w *Watcher) settleGain(sub subject, now time.Time) {
	if now.Sub(w.unsettled[sub].at) >= settleTime {
		delete(w.unsettled, sub)
	}
}
