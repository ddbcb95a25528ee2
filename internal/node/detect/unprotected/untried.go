package unprotected

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Policies that were edited with a loss, or after it, have never been enforced. If they allow less than before, advice that
// restores the protection must not enforce them, because calls that worked until the loss would fail.

// keepEnforced is how long the last enforced policies of a stopped service are kept. Most such services have been deleted.
const keepEnforced = 24 * time.Hour

// enforcement has the policies that were enforced for a service before it lost some parts.
type enforcement struct {
	set          *policy.Set
	modes        *state.Modes // at that time; nil if this daemon has not seen the loss begin
	until        time.Time
	lostAt       time.Time                 // the time of the cause, which may be later
	lost         parts                     // already at that time, so the set says nothing about them
	isLatest     bool                      // it has the recent changes, which may be the first writes of the loss
	isDuringLoss bool                      // of another service, so the set says nothing about what it does not restrict for a pod
	commanded    map[api.PolicyName]string // the versions that commands have given to its policies by lostAt
}

// noteEnforced adds the policies before a loss, or a further part of it, to its lapse. last has those before the current change.
// The recent changes count as a part of the loss, because the writes of a commit arrive in any order.
func (w *Watcher) noteEnforced(sub subject, workloads []*identity.Workload, last *policy.Set, now time.Time) {
	l, r := w.lapseOf(sub), w.records[sub]
	var recorded []*identity.Workload // their labels may have changed too
	for _, x := range workloads {
		recorded = append(recorded, r.labeled(x))
	}
	protectionIn := func(s *state.State) protection {
		now, then := r.protectionIn(s, sub, workloads...), r.protectionIn(s, sub, recorded...)
		return protection{now.active() | then.active(), max(now.mode, then.mode)}
	}

	e := enforcement{set: last, until: now}
	latest := enforcement{set: last, until: now, isLatest: true} // the recent changes may also have allowed calls
	for _, c := range slices.Backward(w.recent) {
		if c.followed != nil && !c.followed[sub.Namespace] {
			break
		}
		before := protectionIn(c.before)
		if before.mode != policy.Enforce && protectionIn(c.after).mode == policy.Enforce { // enforcement began here
			break
		}
		if before.active() != 0 {
			e = enforcement{set: c.before.Policies.Set, modes: c.before.Modes, until: c.at, lost: r.Parts &^ before.active()}
			if e.set == last {
				latest.lost = e.lost
			}
		}
	}

	if len(l.enforced) == 0 {
		e.lost, latest.lost, l.wasUntried = 0, 0, r.Untried
	}
	e.lostAt, latest.lostAt = now, now
	l.addEnforced(e)
	l.addEnforced(latest)
}

func (l *lapse) addEnforced(e enforcement) {
	if !slices.ContainsFunc(l.enforced, func(known enforcement) bool { return known.set == e.set }) {
		l.enforced, l.compared = append(l.enforced[:min(len(l.enforced), maxCauses-1)], e), nil
	}
}

// mayInclude is false for a command that is too far from the loss to be among those of commandsAmong.
func (e enforcement) mayInclude(c *policyhistory.Entry) bool {
	return c.IsNear(e.until) || c.IsNear(e.lostAt)
}

// commandsAmong returns the commands that have edited the policies of an enforcement before the loss, oldest first. What a later
// command has removed has never been blocked. It goes by the times of the changes, because those of commands are from another clock.
func (e enforcement) commandsAmong(changes []attributed) (commands []*policyhistory.Entry) {
	for _, c := range changes {
		if !c.time.After(e.lostAt) {
			commands = slices.Concat(c.commands, commands)
		}
		if !c.time.After(e.until) {
			break
		}
	}
	return slices.Compact(commands)
}

// commandedVersions returns the versions that some commands have given to the policies that may apply in a namespace. The edit
// of a version that another tool has written does not count, because it includes that tool's edit.
func (e enforcement) commandedVersions(commands []*policyhistory.Entry, namespace string) map[api.PolicyName]string {
	texts := map[api.PolicyName]string{}
	for _, c := range commands {
		for _, edit := range c.Writes() {
			if c.Declined || edit.Namespace != namespace && edit.Namespace != "" {
				continue
			}
			text, isEdited := texts[edit.PolicyName]
			if !isEdited {
				text = textIn(e.set, edit.PolicyName)
			}
			if policyhistory.SameVersion(text, edit.Before) {
				texts[edit.PolicyName] = edit.After
			}
		}
	}
	return texts
}

// rememberChange adds a change to the recent ones. Beyond the limit, the last one stands for the later ones.
func (w *Watcher) rememberChange(c change) {
	w.forgetChanges(c.at)
	if len(w.recent) == maxQueued {
		w.recent[maxQueued-1].at = c.at
	} else {
		w.recent = append(w.recent, c)
	}
}

// forgetChanges drops the changes that are no longer recent, and so releases their states.
func (w *Watcher) forgetChanges(now time.Time) {
	w.recent = slices.DeleteFunc(w.recent, func(c change) bool { return now.Sub(c.at) >= sameCause })
}

// readCommands updates what commands have written just before a loss. The plugin records a command after its writes, so it
// keeps reading for a while after each change.
func (w *Watcher) readCommands(ctx context.Context, read journals, sub subject, current *comparison) {
	l := w.lapseOf(sub)
	if l.compared == current.set && !w.env.Now().Before(l.comparedAt.Add(lateEntry)) {
		return
	}
	for i, e := range l.enforced {
		if e.set == current.set {
			continue
		}
		key := commandsKey{e.set, e.until, e.lostAt, sub.Namespace}
		if current.commanded[key] == nil {
			var commands []*policyhistory.Entry
			if slices.ContainsFunc(w.commandsIn(ctx, read, sub.Namespace), e.mayInclude) {
				commands = e.commandsAmong(w.changesIn(ctx, read, sub.Namespace))
			}
			current.commanded[key] = e.commandedVersions(commands, sub.Namespace)
		}
		if !maps.Equal(e.commanded, current.commanded[key]) {
			l.enforced[i].commanded, l.compared = current.commanded[key], nil
		}
	}
}

// compareLosses updates the records for the policies of a state without waiting for a check. Another daemon may make the next
// one, and none looks at a job until it runs again.
func (w *Watcher) compareLosses(s *state.State) {
	s = withoutSwitch(s)
	current := newComparison(s.View, s.Policies.Set)
	running := sync.OnceValue(func() members { return w.running(s, nil) })
	for sub, l := range w.lapses {
		if len(l.enforced) == 0 {
			continue
		}
		f := w.compare(s, sub, running())
		if f.lost != 0 && (f.now.written != 0 || len(running()[sub]) > 0) {
			w.noteUntried(f, current)
		}
	}
}

// noteUntried records whether the current policies of a finding may allow less than those that were last enforced.
func (w *Watcher) noteUntried(f finding, current *comparison) {
	l, r := w.lapseOf(f.subject), w.records[f.subject]
	if l.compared == current.set || f.quarantine != "" {
		return
	}
	if len(l.enforced) == 0 { // the labels have changed, or an earlier daemon has seen the cause
		w.noteEnforced(f.subject, f.workloads, current.set, w.checked)
	}
	l.compared, l.comparedAt = current.set, w.env.Now()
	clear(w.reads.undos)

	// The advice may restore the labels too. Nothing is enforced now for pods with those.
	relabeled := finding{subject: f.subject, now: protection{mode: policy.Learn}}
	for _, x := range f.workloads {
		if then := r.labeled(x); !then.SameLabels(x) {
			relabeled.workloads = append(relabeled.workloads, then)
		}
	}

	// No daemon has compared the policies of a group that lost its parts in its absence. Only a mode would enforce those.
	isUnfollowed := func(x *identity.Workload) bool {
		_, isEarlier := r.asOf(x)
		return isEarlier
	}
	narrowed := current.narrows(l.enforced, f) || current.narrows(l.enforced, relabeled) ||
		f.now.mode != policy.Enforce && slices.ContainsFunc(f.workloads, isUnfollowed)
	l.narrowed = l.narrowed || narrowed
	if untried := l.wasUntried || narrowed; untried != r.Untried {
		r.Untried = untried
		w.put(f.subject, r)
	}
}

// enforcesUntried reports whether some undos may block a call that was allowed before a loss.
func (w *Watcher) enforcesUntried(l loss, restricted []finding, result rewind) bool {
	// The undos may revert the first writes of the loss too, such as the deletion of a Deny rule.
	reverted := map[[2]*policy.Set]*policy.Set{}
	withoutFirstWrites := func(before enforcement, latest *policy.Set) *policy.Set {
		key := [2]*policy.Set{before.set, latest}
		if reverted[key] == nil {
			texts := maps.Clone(l.restored)
			maps.DeleteFunc(texts, func(name api.PolicyName, text string) bool {
				commanded, isCommanded := before.commanded[name]
				isEarlier := text == textIn(before.set, name) || isCommanded && policyhistory.SameVersion(text, commanded)
				return !isEarlier || !result.takesBack(latest, name)
			})
			reverted[key] = cmp.Or(setWith(latest, texts), latest)
		}
		return reverted[key]
	}

	restored := newComparison(l.state.View, l.after.Policies.Set)
	narrows := func(f finding, enforced []enforcement) bool {
		earlier := slices.Clone(enforced)
		for i, e := range earlier {
			if e.isLatest && i > 0 {
				earlier[i].set = withoutFirstWrites(earlier[i-1], e.set)
			}
			if e.isDuringLoss {
				earlier[i].lost = (isolation | lookups) &^ (partsBy(e.set, f.workloads[0]) | openedBy(e.set, f.workloads[0]))
			}
		}
		return restored.narrows(earlier, f)
	}
	for _, f := range l.findings {
		if lapse := w.lapseOf(f.subject); lapse.wasUntried || narrows(f, lapse.enforced) {
			return true
		}
	}

	// The lapse of a bystander may have begun long ago, for reasons that these undos leave alone.
	for namespace, list := range byNamespace(restricted) {
		enforced := w.enforcedBefore(l, namespace)
		if namespace == "" || len(enforced) == 0 {
			continue
		}
		modes := l.modesBefore(enforced)
		wasExempt := func(f finding) bool { return modes != nil && modeOf(modes, f.workloads[0]) != policy.Enforce }
		if slices.ContainsFunc(list, func(f finding) bool { return wasExempt(f) || narrows(f, enforced) }) {
			return true
		}
	}
	return false
}

// modesBefore returns the modes before a loss, including those that commands have set just before it. It returns nil if this daemon
// has not seen the loss begin.
func (l loss) modesBefore(enforced []enforcement) *state.Modes {
	if enforced[0].modes == nil {
		return nil
	}
	modes := withModes(enforced[0].modes, l.commanded)
	if len(enforced) > 1 && enforced[1].isLatest {
		return modes.UnderSet(newComparison(l.state.View, enforced[1].set).withConfirmed(enforced[0]))
	}
	return modes
}
