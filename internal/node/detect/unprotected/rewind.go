package unprotected

import (
	"cmp"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// edits are those of a change of objects.
type edits struct {
	policies []api.PolicyEdit
	modes    []api.ModeEdit
}

func (e *edits) add(more edits) {
	e.policies, e.modes = append(e.policies, more.policies...), append(e.modes, more.modes...)
}

// where divides edits by a condition.
func (e edits) where(matches func(int, write) bool) (yes, no edits) {
	side := map[bool]*edits{true: &yes, false: &no}
	for i, w := range e.writes() {
		if to := side[matches(i, w)]; i < len(e.policies) {
			to.policies = append(to.policies, e.policies[i])
		} else {
			to.modes = append(to.modes, e.modes[i-len(e.policies)])
		}
	}
	return yes, no
}

func (e edits) namespaces() (names []string) {
	for _, w := range e.writes() {
		names = append(names, w.Namespace)
	}
	return ordered.Union(names)
}

func (e edits) overlaps(other edits) bool {
	return slices.ContainsFunc(e.policies, func(x api.PolicyEdit) bool { return slices.Contains(other.policies, x) }) ||
		slices.ContainsFunc(e.modes, func(x api.ModeEdit) bool { return slices.Contains(other.modes, x) })
}

// write is the edit of a policy or of a mode. The name of a mode has no kind.
type write struct {
	api.PolicyName
	before  string
	mode    string // the new one
	removed bool   // only a policy
}

// writes returns the edits of policies, and then those of modes.
func (e edits) writes() (out []write) {
	for _, p := range e.policies {
		out = append(out, write{PolicyName: p.PolicyName, before: p.Before, removed: p.Removed})
	}
	for _, m := range e.modes {
		out = append(out, write{PolicyName: policyhistory.NameOfMode(m), before: m.Before, mode: m.Mode})
	}
	return out
}

// rewind follows changes from the newest to the oldest. An undo is refused if it conflicts with a later edit, so each change
// is compared with the result of the advice for the later ones.
type rewind struct {
	current *policy.Set
	values  map[api.PolicyName]string // of the policies and modes that later changes have edited, after that advice
	pinned  map[api.PolicyName]bool   // one of those edits stays

	replaced  map[api.PolicyName]string   // the version that the oldest of those edits has replaced
	takenBack map[api.PolicyName][]string // the versions that the reverted ones have written
}

func newRewind(current *policy.Set) rewind {
	return rewind{current, map[api.PolicyName]string{}, map[api.PolicyName]bool{}, map[api.PolicyName]string{}, map[api.PolicyName][]string{}}
}

// policy returns a policy after the advice for the later changes, or nil.
func (r rewind) policy(name api.PolicyName) *policy.Policy {
	if text, edited := r.values[name]; edited {
		return setOf(api.PolicyText{PolicyName: name}, text).Find(policy.Key(name))
	}
	return r.current.Find(policy.Key(name))
}

// isRestored reports whether a later edit, or its undo, leads to the value before a write.
func (r rewind) isRestored(w write) bool {
	value, edited := r.values[w.PolicyName]
	return edited && policyhistory.SameVersion(value, w.before)
}

// isReplaced reports whether a deleted policy was created again.
func (r rewind) isReplaced(w write) bool {
	_, edited := r.values[w.PolicyName]
	return edited && w.removed
}

// losesReplacement reports whether a deleted policy was created again, and the advice reverts that creation.
func (r rewind) losesReplacement(w write) bool {
	return r.isReplaced(w) && r.values[w.PolicyName] == "" && !r.pinned[w.PolicyName]
}

// takesBack reports whether the advice reverts an edit that has written the version of a policy in a set.
func (r rewind) takesBack(set *policy.Set, name api.PolicyName) bool {
	return slices.ContainsFunc(r.takenBack[name], func(text string) bool { return policyhistory.SameVersion(text, textIn(set, name)) })
}

// keep notes edits that the advice does not revert.
func (r rewind) keep(e edits) {
	for _, w := range e.writes() {
		if _, edited := r.values[w.PolicyName]; !edited {
			r.values[w.PolicyName] = cmp.Or(w.mode, textIn(r.current, w.PolicyName))
		}
		r.pinned[w.PolicyName], r.replaced[w.PolicyName] = true, w.before
	}
}

// revert notes edits that the advice reverts. It reports false if one of them may conflict with a later edit.
func (r rewind) revert(e edits) bool {
	for _, w := range e.writes() {
		if !r.isRestored(w) && (r.pinned[w.PolicyName] || r.isReplaced(w)) {
			return false
		}
		written, edited := r.replaced[w.PolicyName]
		if !edited {
			written = textIn(r.current, w.PolicyName)
		}
		r.takenBack[w.PolicyName] = append(r.takenBack[w.PolicyName], written)
		r.values[w.PolicyName], r.replaced[w.PolicyName] = w.before, w.before
	}
	return true
}
