package firewall

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// transition are the rulesets on the way where a side changes both what it allows and what it denies.
// Taken at once, what is denied before and after, but by another of the two, would pass in between: a
// new block comes before the hole in it. So all that is denied before or after is denied first, then
// what is allowed changes, and what is denied no more is let go at the end.
func (ns *Namespace) transition(want *Ruleset) []*Ruleset {
	if ns.have == nil || ns.dirty {
		return nil
	}
	have, spec := ns.have.spec, want.spec
	if have.Mode != policy.Enforce || spec.Mode != policy.Enforce || !slices.EqualFunc(have.Interfaces, spec.Interfaces, Interface.Equal) {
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
