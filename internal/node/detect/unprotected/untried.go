package unprotected

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Policies that were edited with a loss, or after it, have never been enforced. If they allow less than before, advice that
// restores the protection must not enforce them, because calls that worked until the loss would fail.

// keepEnforced is how long the last enforced policies of a stopped service are kept. Most such services have been deleted.
const keepEnforced = 24 * time.Hour

// lastEnforced has the policies that were last enforced for the subject of a lapse.
type lastEnforced struct {
	set        *policy.Set
	until      time.Time // when the next change came
	wasUntried bool      // the field of the record, if the loss is older than the set

	// The remaining fields describe the last comparison.
	current      *policy.Set
	currentSince time.Time
	commanded    map[api.PolicyName]string // the policies of set that commands have edited since
	tried        *policy.Set               // set, with those edits
}

// lastEnforcedOf is called when a loss has just begun or been noticed. last has the policies before it. The recent
// changes count as a part of the loss, because the writes of a commit arrive in any order.
func (w *Watcher) lastEnforcedOf(sub subject, workloads []*identity.Workload, last *policy.Set) *lastEnforced {
	r := w.records[sub]
	var recorded []*identity.Workload // their labels may have changed too
	for _, x := range workloads {
		recorded = append(recorded, r.labeled(x))
	}
	protectionIn := func(s *state.State) protection {
		now, then := protectionOf(s, sub, workloads), protectionOf(s, sub, recorded)
		return protection{now.active() | then.active(), max(now.mode, then.mode)}
	}

	b := &lastEnforced{set: last, until: w.env.Now(), wasUntried: r.Untried}
	for _, c := range slices.Backward(w.recent) {
		before := protectionIn(c.before)
		if before.mode != policy.Enforce && protectionIn(c.after).mode == policy.Enforce { // enforcement began here
			break
		}
		if before.active() != 0 {
			b.set, b.until = c.before.Policies.Set, c.at
		}
	}
	return b
}

// editsOf returns the versions that commands have given to those policies that may apply in a namespace. A user has
// confirmed those. The edit of a version that another tool has written does not count, because it includes that tool's edit.
func (b *lastEnforced) editsOf(commands []*policyhistory.Entry, namespace string) map[api.PolicyName]string {
	texts := map[api.PolicyName]string{}
	for _, e := range slices.SortedStableFunc(slices.Values(commands), (*policyhistory.Entry).Compare) {
		isEarlier := e.Time.Before(b.until) && !e.IsNear(b.until)
		if e.Declined || isEarlier {
			continue
		}
		for _, edit := range e.Writes() {
			text, isEdited := texts[edit.PolicyName]
			if !isEdited {
				text = textIn(b.set, edit.PolicyName)
			}
			mayApply := edit.Namespace == namespace || edit.Namespace == ""
			if mayApply && policyhistory.SameVersion(text, edit.Before) {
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

// noteUntried records whether the current policies of a finding may allow less than those that were last enforced. commands
// returns those that may have written to its namespace; it is nil if there is no time to read them.
func (w *Watcher) noteUntried(f finding, current *comparison, commands func() []*policyhistory.Entry) {
	if f.quarantine != "" {
		return
	}
	l, r, now := w.lapseOf(f.subject), w.records[f.subject], w.env.Now()
	if l.enforced == nil { // the labels have changed, or an earlier daemon has seen the cause
		l.enforced = w.lastEnforcedOf(f.subject, f.workloads, current.set)
	}

	// The plugin records a command after its writes, so the comparison may have to be repeated without a change.
	b := l.enforced
	isCompared := b.current == current.set
	if !isCompared {
		b.current, b.currentSince = current.set, now
	}
	commanded := b.commanded
	if commands != nil && b.set != current.set && now.Before(b.currentSince.Add(lateEntry)) {
		commanded = b.editsOf(commands(), f.Namespace)
	}
	if isCompared && maps.Equal(commanded, b.commanded) {
		return
	}
	b.commanded, b.tried = commanded, current.edited(b.set, commanded)
	clear(w.reads.untried)

	// The advice may restore the labels too. Nothing is enforced now for pods with those.
	relabeled := finding{now: protection{mode: policy.Learn}}
	for _, x := range f.workloads {
		if then := r.labeled(x); !then.SameLabels(x) {
			relabeled.workloads = append(relabeled.workloads, then)
		}
	}
	narrowed := current.allowsLess(b.tried, f) || current.allowsLess(b.tried, relabeled)
	l.narrowed = l.narrowed || narrowed
	if untried := b.wasUntried || narrowed; untried != r.Untried {
		r.Untried = untried
		w.put(f.subject, r)
	}
}

// enforcesUntried reports whether some undos may block a call that was allowed before a loss. undone has the policies that
// they edit.
func (w *Watcher) enforcesUntried(l loss, undone map[api.PolicyName]string) bool {
	restored := &comparison{view: l.state.View, set: setWith(l.state.Policies.Set, undone)}
	return restored.set == nil || slices.ContainsFunc(l.findings, func(f finding) bool {
		b := w.lapseOf(f.subject).enforced
		return b.wasUntried || restored.allowsLess(b.tried, f)
	})
}

// textIn returns the text of a policy or a shadow, or "".
func textIn(set *policy.Set, name api.PolicyName) string {
	if p := cmp.Or(set.Find(policy.Key(name)), set.FindShadow(policy.Key(name))); p != nil {
		return p.Text
	}
	return ""
}

// setWith returns a set with other versions of some policies, or nil if they are invalid. It ignores the names of modes.
func setWith(set *policy.Set, texts map[api.PolicyName]string) *policy.Set {
	var keys []policy.Key
	var versions []policy.Policy
	for name, text := range texts {
		if name.Kind == "" || text == textIn(set, name) {
			continue
		}
		version := setOf(api.PolicyText{PolicyName: name}, text)
		if text != "" && version.Len()+len(version.Shadows()) == 0 {
			return nil
		}
		keys = append(keys, policy.Key(name))
		for _, p := range version.Policies() {
			versions = append(versions, *p)
		}
	}
	if len(keys) == 0 {
		return set
	}
	edited, _ := set.Without(keys...).With(versions...) // nil after an error
	return edited
}

// comparison compares a set of policies with earlier ones. It keeps what is costly, because many services share an earlier set.
type comparison struct {
	view      *identity.View
	set       *policy.Set
	universes map[*policy.Set]*effect.Universe // by the earlier set
	versions  map[editedSet]*policy.Set
}

type editedSet struct {
	set   *policy.Set
	edits string
}

// edited returns an earlier set with some edits, or without them if they are invalid.
func (c *comparison) edited(earlier *policy.Set, texts map[api.PolicyName]string) *policy.Set {
	if c.versions == nil {
		c.versions = map[editedSet]*policy.Set{}
	}
	key := editedSet{earlier, fmt.Sprint(texts)}
	if c.versions[key] == nil {
		c.versions[key] = cmp.Or(setWith(earlier, texts), earlier)
	}
	return c.versions[key]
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
