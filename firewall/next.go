package firewall

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// Compile is the function of that name for what is to be applied next, which mostly differs little from what was.
func (ns *Namespace) Compile(spec Spec) *Ruleset {
	if ns == nil {
		return Compile(spec)
	}
	ns.mu.Lock()
	defer ns.mu.Unlock()
	return ns.applied.next(spec)
}

// next compiles spec incrementally from rs, which may be nil. If only peers changed, the cost is
// proportional to their number, and the result shares everything else with rs.
func (rs *Ruleset) next(spec Spec) *Ruleset {
	if rs == nil {
		return Compile(spec)
	}
	sides := spec.judgedSides()
	out := &Ruleset{Tables: make([]*Table, len(rs.Tables)), sides: sides, census: rs.census.next(rs.sides, sides)}
	if spec.groups = out.census.groups(); !rs.spec.sameChains(spec) {
		whole := compileGrouped(spec)
		whole.census = out.census
		return whole
	}
	out.spec = spec
	out.spec.Interfaces = rs.spec.Interfaces
	grouped := groupSides(sides, spec.groups)
	for i, was := range rs.sides {
		if grouped == nil && sides[i].same(was) { // membership in a group depends on both sides
			sides[i] = was
		}
	}
	made := make([]madeSet, 0, 8) // the tables hold the same sets
	for i, t := range rs.Tables {
		n := *t
		n.Sets = slices.Clone(t.Sets)
		for k, s := range n.Sets {
			at := slices.IndexFunc(made, func(m madeSet) bool { return m.was == s })
			if at < 0 {
				is := out.regenerated(rs, s, grouped)
				if is == s {
					continue
				}
				at, made = len(made), append(made, madeSet{s, is})
			}
			n.Sets[k] = made[at].is
		}
		out.Tables[i] = &n
	}
	return out
}

// insteadOf returns the entry list that replaces a list of rs.
func (out *Ruleset) insteadOf(rs *Ruleset, was *written) *written {
	for i, side := range rs.sides {
		switch was {
		case side.allowed:
			return out.sides[i].allowed
		case side.denied:
			return out.sides[i].denied
		}
	}
	return was
}

type madeSet struct{ was, is *Set }

// regenerated returns the set that replaces a set of rs, which is the same one if its entries are.
func (out *Ruleset) regenerated(rs *Ruleset, s *Set, grouped *grouping) *Set {
	var next nft.ElementSource
	switch from := s.Source.(type) {
	case *members:
		next = &members{from.peerGroup, grouped}
	case *source:
		if is := out.insteadOf(rs, from.written); is != from.written {
			next = from.site.from(is, from.forms)
		}
	}
	if next == nil {
		return s
	}
	copied := *s
	copied.Source = next
	return &copied
}

// same says that both make the same sets.
func (s judgedSide) same(o judgedSide) bool {
	return s.allowed.list.Same(o.allowed.list) && s.allowed.but.Same(o.allowed.but) && s.denied.list.Same(o.denied.list)
}

// SameChains says that two specs compile to tables that differ in nothing but the elements of sets.
func (spec Spec) sameChains(o Spec) bool {
	but := o
	but.Sides = spec.Sides
	if !spec.Equal(but) || spec.shape() != o.shape() {
		return false
	}
	for _, ifc := range spec.Interfaces {
		if ifc.Machine {
			return false
		}
		was, is := guard{spec, ifc, ifc.Host == ""}, guard{o, ifc, ifc.Host == ""}
		for _, s := range families { // a guard knows a few peers by rules
			before, few := was.anyPortPeers(s)
			now, fewNow := is.anyPortPeers(s)
			if few != fewNow || !slices.Equal(before, now) {
				return false
			}
		}
	}
	return true
}
