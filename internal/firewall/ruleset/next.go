package ruleset

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// Next compiles spec incrementally from rs, which may be nil. If only peers changed, the cost is
// proportional to their number, and the result shares everything else with rs.
func Next(rs *Ruleset, spec Spec) *Ruleset {
	if rs == nil {
		return Compile(spec)
	}
	sides := spec.filteredSides()
	out := &Ruleset{Tables: make([]*nft.Table, len(rs.Tables)), sides: sides, census: rs.census.next(rs.sides, sides)}
	spec.groups = out.census.Groups()
	spec.layout = spec.smallestLayout()
	if !rs.spec.sameChains(spec) {
		whole := CompileGrouped(spec)
		whole.census = out.census
		return whole
	}
	out.spec = spec
	out.spec.Interfaces = rs.spec.Interfaces
	grouped := GroupSides(sides, spec.groups)
	for i, was := range rs.sides {
		// With peer groups a side cannot be reused, because group membership depends on both sides.
		if grouped == nil && sides[i].same(was) {
			sides[i] = was // also changes out.sides
		}
	}
	made := make([]regeneratedSet, 0, 8) // tables share sets, so each is regenerated only once
	for i, t := range rs.Tables {
		table := *t
		table.Sets = slices.Clone(t.Sets)
		for k, s := range table.Sets {
			at := slices.IndexFunc(made, func(m regeneratedSet) bool { return m.was == s })
			if at < 0 {
				is := out.regenerated(rs, s, grouped)
				if is == s {
					continue
				}
				at = len(made)
				made = append(made, regeneratedSet{s, is})
			}
			table.Sets[k] = made[at].is
		}
		out.Tables[i] = &table
	}
	return out
}

// replacement returns the entry list that replaces a list of the previous ruleset rs.
func (out *Ruleset) replacement(rs *Ruleset, was *Entries) *Entries {
	for i, side := range rs.sides {
		switch was {
		case side.Allowed:
			return out.sides[i].Allowed
		case side.Denied:
			return out.sides[i].Denied
		}
	}
	return was
}

// regeneratedSet pairs a set with its replacement.
type regeneratedSet struct{ was, is *nft.Set }

// regenerated returns the set that replaces s, a set of the previous ruleset rs. It returns s itself if the entries are
// unchanged.
func (out *Ruleset) regenerated(rs *Ruleset, s *nft.Set, grouped *grouping) *nft.Set {
	var next nft.ElementSource
	switch from := s.Source.(type) {
	case *members:
		next = &members{from.PeerGroup, grouped}
	case *source:
		if is := out.replacement(rs, from.Entries); is != from.Entries {
			next = from.addrFamily.from(is, from.forms)
		}
	}
	if next == nil {
		return s
	}
	copied := *s
	copied.Source = next
	return &copied
}

// same reports whether both sides generate the same sets.
func (s Side) same(o Side) bool {
	return s.Allowed.List.Same(o.Allowed.List) && s.Allowed.Except.Same(o.Allowed.Except) && s.Denied.List.Same(o.Denied.List)
}

// sameChains reports whether two specs compile to tables that differ only in the elements of sets.
func (spec Spec) sameChains(o Spec) bool {
	sameSides := o
	sameSides.Sides = spec.Sides
	if !spec.Equal(sameSides) || spec.shape() != o.shape() {
		return false
	}
	for _, ifc := range spec.Interfaces {
		if ifc.Machine {
			return false
		}
		was := guard{spec, ifc, ifc.Host == ""}
		is := guard{o, ifc, ifc.Host == ""}
		for _, s := range Families { // the rules of a guard compare a few peers directly
			before, fewBefore := was.anyPortPeers(s)
			now, fewNow := is.anyPortPeers(s)
			if fewBefore != fewNow || !slices.Equal(before, now) {
				return false
			}
		}
	}
	return true
}
