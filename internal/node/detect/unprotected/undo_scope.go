package unprotected

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// An undo reverts all edits of a change, or all those in one namespace. The advice needs some of them, some belong to the same
// loss and may be reverted too, and the others must stay.

// split returns the edits of a change that the advice must revert, and the others.
func (l loss) split(c edits, later rewind) (part, rest edits) {
	named, bystanders := byNamespace(l.findings), byNamespace(l.bystanders)
	needsPolicy := func(e api.PolicyEdit) bool {
		if len(named[e.Namespace])+len(bystanders[e.Namespace]) == 0 {
			return false
		}
		before := setOf(api.PolicyText{PolicyName: e.PolicyName}, e.Before)
		isSelected := func(f finding) bool { return f.isSelectedIn(before) }
		if e.Removed && slices.ContainsFunc(bystanders[e.Namespace], isSelected) {
			return true
		}

		current, afterLater := l.state.Policies.Set.Find(policy.Key(e.PolicyName)), later.policy(e.PolicyName)
		return slices.ContainsFunc(named[e.Namespace], func(f finding) bool {
			concerns := isSelected(f) || f.isOpenedBy(current)

			// A second wide rule takes nothing more, so it is no cause.
			opens := f.isOpenedBy(afterLater) && !f.isOpenedBy(before.Find(policy.Key(e.PolicyName)))
			return opens || concerns && (e.Removed || f.isCausedBy(edits{policies: []api.PolicyEdit{e}}))
		})
	}
	needsMode := func(e api.ModeEdit) bool {
		return e.Mode != policy.Enforce.String() && slices.ContainsFunc(named[e.Namespace], func(f finding) bool {
			return f.now.mode != policy.Enforce && f.isCausedBy(edits{modes: []api.ModeEdit{e}})
		})
	}

	return c.where(func(i int, _ write) bool {
		if i < len(c.policies) {
			return needsPolicy(c.policies[i])
		}
		return needsMode(c.modes[i-len(c.policies)])
	})
}

// byNamespace returns the findings to which the policies of each namespace can apply.
func byNamespace(list []finding) map[string][]finding {
	within := map[string][]finding{"": list}
	for _, f := range list {
		within[f.Namespace] = append(within[f.Namespace], f)
	}
	return within
}

// unrelated returns the edits that must stay, among those that the advice does not need to revert.
func (w *Watcher) unrelated(l loss, rest edits) edits {
	rest.policies = slices.DeleteFunc(slices.Clone(rest.policies), func(e api.PolicyEdit) bool { return w.isSameLoss(l, e) })
	return rest
}

// isSameLoss reports whether an edit has only hit services that the alert does not name. It must have deleted a policy, or added
// a wide rule to one in a namespace of the loss, and none of its pods may still be protected as before.
func (w *Watcher) isSameLoss(l loss, e api.PolicyEdit) bool {
	if e.Namespace == "" || e.Before == "" {
		return false
	}
	name := api.PolicyText{PolicyName: e.PolicyName}
	before, after := setOf(name, e.Before), setOf(name, textIn(l.state.Policies.Set, e.PolicyName))

	isBeside := slices.ContainsFunc(l.findings, func(f finding) bool { return f.Namespace == e.Namespace })
	isWidened := func(x *identity.Workload) bool { return openedBy(after, x)&^openedBy(before, x) != 0 }
	weakens := e.Removed || isBeside && slices.ContainsFunc(w.populationOf(l).in(e.Namespace), isWidened)

	return weakens && !slices.ContainsFunc(l.state.View.In(e.Namespace), func(x *identity.Workload) bool {
		if len(before.Applying(x))+len(after.Applying(x)) == 0 {
			return false
		}
		active := protectionOf(l.state, subject{}, x).active()
		return active != 0 && partsBy(l.before, x)&^active == 0
	})
}
