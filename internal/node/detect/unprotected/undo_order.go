package unprotected

import (
	"cmp"
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// undo is one command of an alert.
type undo struct {
	advice  advice.Advice
	reverts edits
	isCause bool // of the loss; otherwise it only restores permissions

	// isPartial is set if the command would also revert edits that must stay. Another undo may turn out to need those.
	isPartial bool
}

// undos are run from the first to the last.
type undos []undo

func (list undos) advice() (out []advice.Advice) {
	for _, u := range list {
		out = append(out, u.advice)
	}
	return out
}

// values returns the policies and modes that the undos leave.
func (list undos) values() map[api.PolicyName]string {
	values := map[api.PolicyName]string{}
	for _, u := range list {
		for _, w := range u.reverts.writes() {
			values[w.PolicyName] = w.before
		}
	}
	return values
}

func (list undos) namespaces() (names []string) {
	for _, u := range list {
		names = append(names, u.reverts.namespaces()...)
	}
	return names
}

// applyTo returns the state after the undos, or nil if its policies are invalid.
func (list undos) applyTo(s *state.State) *state.State { return withValues(s, list.values()) }

// withValues returns a state with other policies and modes, or nil if its policies are invalid.
func withValues(s *state.State, values map[api.PolicyName]string) *state.State {
	set := setWith(s.Policies.Set, values)
	if set == nil {
		return nil
	}

	after := *s.WithSet(set)
	after.Modes = withModes(s.Modes, values).UnderSet(set)
	return &after
}

// withModes returns some modes with other labels and annotations of Namespaces. It ignores the names of policies.
func withModes(modes *state.Modes, values map[api.PolicyName]string) *state.Modes {
	for name, value := range values {
		if name.Kind != "" {
			continue
		}
		labels := map[string]policy.Mode{}
		maps.Copy(labels, modes.Labels[name.Namespace])
		if mode, err := policy.ParseMode(value); err == nil {
			labels[name.Name] = mode
		} else {
			delete(labels, name.Name)
		}
		modes = modes.WithLabels(name.Namespace, labels)
	}
	return modes
}

// waitsFor reports whether an undo would conflict with a later change that another one reverts.
func (u undo) waitsFor(other undo) bool {
	values := undos{other}.values()
	return other.advice.Change > u.advice.Change && slices.ContainsFunc(u.reverts.writes(), func(w write) bool {
		_, isShared := values[w.PolicyName]
		return isShared
	})
}

// inSafeOrder orders some undos, which are given newest first, so that no call breaks between two of them. It returns nil if it
// finds no such order, as for two policies that isolate a pod and allow different calls.
func (list undos) inSafeOrder(now, final *state.State, pods []*identity.Workload) (done undos) {
	wanted := []enforcement{{set: final.Policies.Set}}
	isHarmless := func(steps undos) bool {
		between := steps.applyTo(now)
		if between == nil {
			return false
		}
		c := newComparison(now.View, between.Policies.Set)
		c.isBrief = true
		return !slices.ContainsFunc(restrictedBy(now, between, wanted, pods), func(f finding) bool { return c.narrows(wanted, f) })
	}

	// Permissions come first and modes last, because each policy is harmless until its mode returns.
	rest := slices.SortedStableFunc(slices.Values(list), func(a, b undo) int {
		return cmp.Or(ordered.CompareBool(len(a.reverts.modes) > 0, len(b.reverts.modes) > 0), ordered.CompareBool(a.isCause, b.isCause))
	})
	for len(rest) > 1 {
		i := slices.IndexFunc(rest, func(u undo) bool { return !slices.ContainsFunc(rest, u.waitsFor) && isHarmless(append(done, u)) })
		if i < 0 {
			return nil
		}
		done = append(done, rest[i])
		rest = slices.Delete(rest, i, i+1)
	}
	return append(done, rest...)
}
