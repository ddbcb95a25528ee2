package firewall

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// stepsTo returns the rulesets that lead from the active one to want, which is the last.
//
// The namespace and the guards change their rules at different moments, so policy must not change together with the
// groups. New groups are created first, policy then changes by elements alone, and old groups are removed last.
// The first and the last step change no verdict.
func stepsTo(active, want *Ruleset) (steps []*Ruleset) {
	isolates := func(t *Table) bool { return t.Set("egress4") != nil || t.Set("ingress4") != nil }
	if want.spec.Mode != policy.Enforce || !slices.ContainsFunc(active.Tables, isolates) {
		return append(transition(active, want), want)
	}
	groups, wanted := groupsIn(active.Tables...), groupsIn(want.Tables...)
	// After a restart the active policy may be unknown. The new groups then wait for the last step.
	if both := sortGroups(slices.Concat(groups, wanted)); len(both) > len(groups) && comparablePolicies(active.spec, want.spec) {
		groups, active = both, regrouped(active.spec, both)
		steps = append(steps, active)
	}
	if slices.Equal(groups, wanted) {
		return slices.Concat(steps, transition(active, want), []*Ruleset{want})
	}
	changed := regrouped(want.spec, groups)
	return slices.Concat(steps, transition(active, changed), []*Ruleset{changed, want})
}

func regrouped(spec Spec, groups []peerGroup) *Ruleset {
	spec.groups = groups
	return compileGrouped(spec)
}

// comparablePolicies reports whether two specs enforce policies on the same interfaces.
func comparablePolicies(a, b Spec) bool {
	return a.Mode == policy.Enforce && b.Mode == policy.Enforce && slices.EqualFunc(a.Interfaces, b.Interfaces, Interface.Equal)
}

// transition are the rulesets on the way where a side changes both what it allows and what it denies.
// Taken at once, what is denied before and after, but by another of the two, would pass in between: a
// new block comes before the hole in it. So all that is denied before or after is denied first, then
// what is allowed changes, and what is denied no more is let go at the end.
func transition(active, want *Ruleset) []*Ruleset {
	have, spec := active.spec, want.spec
	if !comparablePolicies(have, spec) {
		return nil
	}
	redenied := func(a, b policy.Side) bool { return a.Judged() && b.Judged() && !a.Denied.Equal(b.Denied) }
	mixed := func(a, b policy.Side) bool {
		return redenied(a, b) && (a.Isolated != b.Isolated || !a.Entries.Equal(b.Entries))
	}
	if !mixed(have.Sides.Egress, spec.Sides.Egress) && !mixed(have.Sides.Ingress, spec.Sides.Ingress) {
		return nil
	}
	for _, pair := range [][2]*policy.Side{{&have.Sides.Egress, &spec.Sides.Egress}, {&have.Sides.Ingress, &spec.Sides.Ingress}} {
		if a, b := pair[0], pair[1]; redenied(*a, *b) {
			a.Denied = unionOf(a.Denied, b.Denied)
			b.Denied = a.Denied
		}
	}
	return []*Ruleset{compileGrouped(have), compileGrouped(spec)}
}

// unionOf returns the entries of both lists. If b adds only a few addresses, the result shares the rest with a.
func unionOf(a, b policy.List) policy.List {
	_, added := a.Diff(b)
	if len(added) > fewRights || slices.ContainsFunc(added, func(e policy.Entry) bool { return !e.Peer.IsSingleIP() }) {
		return policy.ListOf(append(a.Slice(), added...)...)
	}
	for _, e := range added {
		a = withEntry(a, e)
	}
	return a
}

// withEntry adds an entry for a single address to a list.
func withEntry(l policy.List, e policy.Entry) policy.List {
	return l.With(e.Peer.Addr(), append(slices.Clone(l.At(e.Peer.Addr())), e)...)
}
