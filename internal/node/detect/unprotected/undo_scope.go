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
func (l loss) split(c edits, at time.Time, later rewind) (part, rest edits) {
	named := byNamespace(l.findings)
	isNear := l.hasCause(func(why cause) bool { return why.at.Sub(at).Abs() < sameCause })
	isGlobal := isNear && l.hasCause(func(why cause) bool {
		return slices.ContainsFunc(why.policies, func(e api.PolicyEdit) bool { return e.Namespace == "" })
	})

	for _, e := range c.policies {
		isWithLoss := isGlobal || isNear && len(named[e.Namespace]) > 0
		if l.namedNeed(named[e.Namespace], e, later) || l.bystandersNeed(e, isWithLoss) {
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

func (l loss) hasCause(matches func(cause) bool) bool {
	return slices.ContainsFunc(l.findings, func(f finding) bool { return slices.ContainsFunc(f.causes, matches) })
}

// namedNeed reports whether an edit has caused one of some findings, or has deleted one of their policies.
func (l loss) namedNeed(named []finding, e api.PolicyEdit, later rewind) bool {
	if len(named) == 0 {
		return false
	}
	key, before := policy.Key(e.PolicyName), setOf(api.PolicyText{PolicyName: e.PolicyName}, e.Before)
	current, afterLater := l.state.Policies.Set.Find(key), later.policy(e.PolicyName)

	return slices.ContainsFunc(named, func(f finding) bool {
		concerns := f.isSelectedIn(before) || f.isOpenedBy(current)

		// A second wide rule takes nothing more, so it is no cause.
		opens := f.isOpenedBy(afterLater) && !f.isOpenedBy(before.Find(key))
		return opens || concerns && (e.Removed || f.isCausedBy(edits{policies: []api.PolicyEdit{e}}))
	})
}

// bystandersNeed reports whether an edit has deleted a policy of a pod that the undos restrict. A policy without a known pod may be
// that of a job which has not run yet, so it counts if it was deleted with the loss.
func (l loss) bystandersNeed(e api.PolicyEdit, isWithLoss bool) bool {
	pods := l.pods.in(e.Namespace)
	isRestricted := func(x *identity.Workload) bool { return l.restricted[x] }
	if !e.Removed || !isWithLoss && !slices.ContainsFunc(pods, isRestricted) {
		return false
	}

	before := setOf(api.PolicyText{PolicyName: e.PolicyName}, e.Before)
	selected := slices.DeleteFunc(pods, func(x *identity.Workload) bool { return len(before.Applying(x)) == 0 })
	isShadow := before.Len() == 0
	return slices.ContainsFunc(selected, isRestricted) || isWithLoss && len(selected) == 0 && !isShadow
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
	rest.policies = slices.DeleteFunc(slices.Clone(rest.policies), func(e api.PolicyEdit) bool { return w.isSameLoss(l, e) })
	own, others := part.namespaces(), rest.namespaces()

	line := command.Undo(c.number)
	switch {
	case len(others) == 0:
		u.reverts = c.byTools
	case len(own) == 1 && own[0] != "" && !slices.Contains(others, own[0]):
		line = line.In(own[0])
		u.reverts, kept = c.byTools.where(func(_ int, w write) bool { return w.Namespace == own[0] })
	default:
		u.reverts, u.isPartial = part, true
	}
	u.advice = advice.Advice{Command: line.String(), Purpose: advice.Undo, Change: c.number}
	return u, kept
}

// isSameLoss reports whether an edit has only hit services that the alert does not name. It must have deleted a policy, or added
// a wide rule to one beside services that have kept their mode, and it must concern no pod that has its expected protection.
func (w *Watcher) isSameLoss(l loss, e api.PolicyEdit) bool {
	if e.Namespace == "" || e.Before == "" {
		return false
	}
	name := api.PolicyText{PolicyName: e.PolicyName}
	before, after := setOf(name, e.Before), setOf(name, textIn(l.state.Policies.Set, e.PolicyName))
	beside := byNamespace(l.findings)[e.Namespace]

	keepsModes := len(beside) > 0 && !slices.ContainsFunc(beside, func(f finding) bool { return f.now.mode != policy.Enforce })
	isWidened := func(x *identity.Workload) bool { return openedBy(after, x)&^openedBy(before, x) != 0 }
	if !e.Removed && (!keepsModes || !slices.ContainsFunc(l.pods[e.Namespace], isWidened)) {
		return false
	}

	// Nothing is expected of a pod that had not started before the loss. It counts only for another team, which then decides.
	carries := slices.ContainsFunc(before.Policies(), carriesMode)
	return !slices.ContainsFunc(l.state.View.In(e.Namespace), func(x *identity.Workload) bool {
		sub := subject{Service: x.Service}
		r := w.records[sub]
		isNew := !state.Runs(x) || r.Parts == 0 && !r.Accepted
		if isNew && len(beside) > 0 || len(before.Applying(x))+len(after.Applying(x)) == 0 {
			return false
		}
		return (carries || l.state.Enforces(x)) && r.lostBy(l.state, sub, x) == 0
	})
}
