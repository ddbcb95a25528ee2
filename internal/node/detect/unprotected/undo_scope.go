package unprotected

import (
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// An undo reverts all edits of a change, or all those in one namespace. The advice needs some of them, some belong to the same
// loss and may be reverted too, and the others must stay.

// split returns the edits of a change that the advice must revert, and the others. at is the time of the change.
func (w *Watcher) split(l loss, c edits, at time.Time, later rewind) (part, rest edits) {
	named := byNamespace(l.findings)
	isWithCause := slices.ContainsFunc(l.findings, func(f finding) bool {
		return slices.ContainsFunc(f.causes, func(why cause) bool { return why.at.Sub(at).Abs() < sameCause })
	})
	for _, e := range c.policies {
		if w.namedNeed(l, named[e.Namespace], e, later, isWithCause) || e.Removed && w.restrictedNeed(l, e, isWithCause) {
			part.policies = append(part.policies, e)
		} else {
			rest.policies = append(rest.policies, e)
		}
	}
	for _, e := range c.modes {
		isCause := func(f finding) bool {
			return f.now.mode != policy.Enforce && f.isCausedBy(edits{modes: []api.ModeEdit{e}})
		}
		if e.Mode != policy.Enforce.String() && slices.ContainsFunc(named[e.Namespace], isCause) {
			part.modes = append(part.modes, e)
		} else {
			rest.modes = append(rest.modes, e)
		}
	}
	return part, rest
}

// namedNeed reports whether an edit has caused one of some findings, or keeps it from ending. A deleted policy of such a service
// counts too, if it went with a cause.
func (w *Watcher) namedNeed(l loss, named []finding, e api.PolicyEdit, later rewind, isWithCause bool) bool {
	if len(named) == 0 {
		return false
	}
	key, before := policy.Key(e.PolicyName), w.replacedBy(e)
	current, afterLater := l.state.Policies.Set.Find(key), later.policy(e.PolicyName)

	return slices.ContainsFunc(named, func(f finding) bool {
		isCause := (f.isSelectedIn(before) || f.isOpenedBy(current)) && f.isCausedBy(edits{policies: []api.PolicyEdit{e}})

		// After a wide rule, a second one or a deletion takes nothing more, so it is no cause.
		opens := f.isOpenedBy(afterLater) && !f.isOpenedBy(before.Find(key))
		needs := func(x *identity.Workload) bool {
			return len(before.Applying(x)) > 0 && (isWithCause || concerns(before, x, f.lostBy[x]))
		}
		return isCause || opens || e.Removed && slices.ContainsFunc(f.lacking(), needs)
	})
}

// restrictedNeed reports whether a deleted policy must return for a pod that the undos restrict. The pod gets all its policies for
// the protection that it gains, and of the others only those that keep a call working.
func (w *Watcher) restrictedNeed(l loss, e api.PolicyEdit, isWithCause bool) bool {
	before := w.replacedBy(e)
	selected := slices.DeleteFunc(l.pods.in(e.Namespace), func(x *identity.Workload) bool { return len(before.Applying(x)) == 0 })
	if isShadow := before.Len() == 0; !isShadow && len(selected) == 0 {
		return isWithCause && w.mayRestrictPodsOf(l, before.Policies()[0]) // it may be that of a job which has not run yet
	}

	_, returns := l.restored[e.PolicyName]
	return slices.ContainsFunc(selected, func(x *identity.Workload) bool {
		gained, isRestricted := l.restricted[x]
		return isRestricted && (returns || concerns(before, x, gained) || l.keepsCall(e, x))
	})
}

// concerns reports whether the policies of a set may matter for some parts of a pod.
func concerns(set *policy.Set, x *identity.Workload, p parts) bool {
	for d, side := range sides {
		own := side.isolated | side.pods | side.world
		if p&own != 0 && len(set.About(x, d)) > 0 {
			return true
		}
		p &^= own
	}
	return p != 0
}

// keepsCall reports whether a deleted policy would allow a call of a pod that passes now, and that the undos block.
func (l loss) keepsCall(e api.PolicyEdit, x *identity.Workload) bool {
	with := setWith(l.after.Policies.Set, map[api.PolicyName]string{e.PolicyName: e.Before})
	c, now := newComparison(l.state.View, l.after.Policies.Set), l.state.Policies.Set
	return with != nil && (c.blocksCommonCall(x, policy.Ingress, with, now) || c.blocksCommonCall(x, policy.Egress, with, now))
}

// mayRestrictPodsOf reports whether the undos may restrict a pod that a policy selects. They may if they restore a mode or a
// policy that restricts, or if they take back a version, which may allow more.
func (w *Watcher) mayRestrictPodsOf(l loss, p *policy.Policy) bool {
	restricts := func(restored *policy.Policy) bool {
		denies := restored.Denies(policy.Ingress) || restored.Denies(policy.Egress) || restored.Spec.Lookups != nil
		return (denies || restored.Spec.NoNode || carriesMode(restored)) && maySelectSame(restored, p)
	}
	for name, value := range l.restored {
		if name.Namespace != p.Namespace && name.Namespace != "" && p.Namespace != "" {
			continue
		}
		isMode, current := name.Kind == "", l.state.Policies.Set.Find(policy.Key(name))
		if isMode || current != nil && maySelectSame(current, p) {
			return true
		}
		if slices.ContainsFunc(w.replacedBy(api.PolicyEdit{PolicyName: name, Before: value}).Policies(), restricts) {
			return true
		}
	}
	return false
}

// maySelectSame is false if two policies require different values of a pod's label.
func maySelectSame(a, b *policy.Policy) bool {
	for key, value := range a.Spec.PodSelector.MatchLabels {
		if other, isRequired := b.Spec.PodSelector.MatchLabels[key]; isRequired && other != value {
			return false
		}
	}
	return true
}

// byNamespace returns the findings to which the policies of each namespace can apply.
func byNamespace(list []finding) map[string][]finding {
	within := map[string][]finding{"": list}
	for _, f := range list {
		within[f.Namespace] = append(within[f.Namespace], f)
	}
	return within
}

// undoOf returns the undo of a part of a change, and the edits of other tools that it leaves alone.
func (w *Watcher) undoOf(l loss, c attributed, part, rest edits) (u undo, kept edits) {
	line := command.Undo(c.number)
	u.reverts = c.byTools
	if own := part.namespaces(); len(own) == 1 && own[0] != "" && len(c.byTools.namespaces()) > 1 {
		isOwn := func(_ int, w write) bool { return w.Namespace == own[0] }
		line = line.In(own[0])
		u.reverts, kept = c.byTools.where(isOwn)
		rest, _ = rest.where(isOwn)
	}
	u.advice = advice.Advice{Command: line.String(), Purpose: advice.Undo, Change: c.number}

	named := byNamespace(l.findings)
	mustStay := func(e api.PolicyEdit) bool { return !w.isSameLoss(l, named[e.Namespace], e) }
	if len(rest.modes) > 0 || slices.ContainsFunc(rest.policies, mustStay) {
		u.reverts, u.isPartial = part, true
	}
	return u, kept
}

// isSameLoss reports whether an edit has only hit services that the alert does not name. It must have deleted a policy, or added
// a wide rule to one, and no enforced pod may rely on it. beside has the findings in its namespace.
func (w *Watcher) isSameLoss(l loss, beside []finding, e api.PolicyEdit) bool {
	if e.Namespace == "" || e.Before == "" {
		return false
	}
	before, after := w.replacedBy(e), setOf(api.PolicyText{PolicyName: e.PolicyName}, textIn(l.state.Policies.Set, e.PolicyName))

	// A new service may need its wide rule once the mode returns.
	keepsModes := len(beside) > 0 && !slices.ContainsFunc(beside, func(f finding) bool { return f.now.mode != policy.Enforce })
	isWidened := func(x *identity.Workload) bool { return openedBy(after, x)&^openedBy(before, x) != 0 }
	if !e.Removed && (!keepsModes || !slices.ContainsFunc(l.pods[e.Namespace], isWidened)) {
		return false
	}

	carries := slices.ContainsFunc(before.Policies(), carriesMode)
	relies := func(x *identity.Workload) bool {
		if len(before.Applying(x))+len(after.Applying(x)) == 0 || !carries && !l.state.Enforces(x) {
			return false
		}

		// Nothing is expected of a pod that had not started before the loss. It counts only for another team, which then decides.
		sub := subject{Service: x.Service}
		r := w.records[sub]
		if !state.Runs(x) || r.Parts == 0 && !r.Accepted {
			return len(beside) == 0
		}
		hasLostByIt := r.lostBy(l.state, sub, x)&(partsBy(before, x)|openedBy(after, x)) != 0
		return !hasLostByIt
	}
	return !slices.ContainsFunc(l.state.View.In(e.Namespace), relies)
}
