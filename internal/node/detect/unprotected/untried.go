package unprotected

import (
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Policies that were edited with a loss, or after it, have never been enforced. If they allow less than before, advice that
// restores the protection must not enforce them, because calls that worked until the loss would fail.

// keepEnforced is how long the last enforced policies of a stopped service are kept. Most such services have been deleted.
const keepEnforced = 24 * time.Hour

// enforcedBefore returns the policies that were enforced for some workloads before a loss, or else last. The recent changes
// count as a part of the loss, because the writes of a commit arrive in any order. Those before a command for the workloads do not.
func (w *Watcher) enforcedBefore(sub subject, workloads []*identity.Workload, last *policy.Set) *policy.Set {
	var recorded []*identity.Workload // their labels may have changed too
	for _, x := range workloads {
		recorded = append(recorded, w.records[sub].labeled(x))
	}
	for _, c := range slices.Backward(w.recent) {
		if c.isCommand() && slices.ContainsFunc(slices.Concat(workloads, recorded), c.concerns) {
			break
		}
		if protectionOf(c.before, sub, workloads).active()|protectionOf(c.before, sub, recorded).active() != 0 {
			last = c.before.Policies.Set
		}
	}
	return last
}

// isCommand does not recognize a deletion by the plugin, which has no author.
func (c change) isCommand() bool {
	return c.declared || c.who != "" && policyhistory.MayBePlugin(c.who)
}

// concerns reports whether a change edits the policies of a workload, or begins or ends its enforcement.
func (c change) concerns(x *identity.Workload) bool {
	before, after := c.before.Policies.Set.Applying(x), c.after.Policies.Set.Applying(x)
	return c.before.Enforces(x) != c.after.Enforces(x) || !slices.EqualFunc(before, after, policytext.SameRules)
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

// noteUntried records whether the current policies of a finding allow less than those that were last enforced.
func (w *Watcher) noteUntried(f finding, current *comparison) {
	l, r := w.lapseOf(f.subject), w.records[f.subject]
	if l.compared == current.set || f.quarantine != "" {
		return
	}

	// The advice may restore the labels too. Nothing is enforced now for pods with those.
	relabeled := finding{now: protection{mode: policy.Learn}}
	for _, x := range f.workloads {
		if then := r.labeled(x); !then.SameLabels(x) {
			relabeled.workloads = append(relabeled.workloads, then)
		}
	}
	if l.enforced == nil { // the labels have changed, or an earlier daemon has seen the cause
		l.enforced, l.wasUntried = w.enforcedBefore(f.subject, f.workloads, current.set), r.Untried
	}

	l.compared = current.set
	if untried := l.wasUntried || current.allowsLess(l.enforced, f) || current.allowsLess(l.enforced, relabeled); untried != r.Untried {
		r.Untried = untried
		w.put(f.subject, r)
	}
}

// enforcesUntried reports whether some undos would block a call that the policies allowed before a loss. first has the policies
// that other tools have edited, as they were then, so that the user's own commands do not count. last has them after the undos.
func (w *Watcher) enforcesUntried(l loss, first, last map[api.PolicyName]string) bool {
	names := slices.Collect(maps.Keys(first))
	before, after := l.setWith(names, first), l.setWith(names, last)
	if before == nil || after == nil {
		return true
	}
	if !slices.ContainsFunc(names, func(name api.PolicyName) bool { return first[name] != last[name] }) {
		return false
	}

	restored := &comparison{view: l.state.View, set: after}
	return slices.ContainsFunc(l.findings, func(f finding) bool {
		return restored.allowsLess(before, f) && restored.allowsLess(w.lapseOf(f.subject).enforced, f)
	})
}

// setWith returns the current policies with other versions of some, or nil if they are invalid.
func (l loss) setWith(names []api.PolicyName, texts map[api.PolicyName]string) *policy.Set {
	var keys []policy.Key
	var versions []policy.Policy
	for _, name := range names {
		keys = append(keys, policy.Key(name))
		for _, p := range setOf(api.PolicyText{PolicyName: name}, texts[name]).Policies() {
			versions = append(versions, *p)
		}
	}
	set, err := l.state.Policies.Set.Without(keys...).With(versions...)
	if err != nil {
		return nil
	}
	return set
}

// comparison compares a set of policies with earlier ones.
type comparison struct {
	view      *identity.View
	set       *policy.Set
	universes map[*policy.Set]*effect.Universe // by the earlier set; they are costly, and rarely needed
}

// allowsLess reports whether the set takes a permission from the workloads of a finding, in a part that is not enforced now.
func (c *comparison) allowsLess(earlier *policy.Set, f finding) bool {
	before, after := effect.Permanent(earlier), effect.Permanent(c.set)
	isLost := func(p parts) bool { return f.now.mode != policy.Enforce || f.lost&p != 0 }
	takesCalls := func(x effect.Change) bool { return len(x.Lost) > 0 }
	takesLookups := func(x effect.LookupChange) bool { return !x.Gained }

	for _, x := range f.workloads {
		changes := effect.CompareLookups(before.LookupsIn(c.view, x), after.LookupsIn(c.view, x))
		if isLost(lookups) && slices.ContainsFunc(changes, takesLookups) {
			return true
		}
		if earlier.SameFor(c.set, x) {
			continue
		}

		u := c.universeWith(earlier)
		for d, side := range sides {
			if isLost(side.isolated|side.pods|side.world) && slices.ContainsFunc(u.ChangesAt(u.Include(x), d, before, after), takesCalls) {
				return true
			}
		}
	}
	return false
}

func (c *comparison) universeWith(earlier *policy.Set) *effect.Universe {
	if c.universes == nil {
		c.universes = map[*policy.Set]*effect.Universe{}
	}
	if c.universes[earlier] == nil {
		c.universes[earlier] = effect.NewUniverse(c.view, earlier, c.set)
	}
	return c.universes[earlier]
}
