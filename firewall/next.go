package firewall

import (
	"slices"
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
	if rs == nil || !rs.spec.sameChains(spec) {
		return Compile(spec)
	}
	out := &Ruleset{spec: spec, Tables: make([]*Table, len(rs.Tables)), sides: slices.Clone(rs.sides)}
	out.spec.Interfaces = rs.spec.Interfaces
	for i, was := range rs.sides {
		if is := spec.written(was.dir); !is.same(was) {
			out.sides[i] = is
		}
	}
	made := make([]madeSet, 0, 8) // the tables hold the same sets
	for i, t := range rs.Tables {
		n := *t
		n.Sets = slices.Clone(t.Sets)
		for k, s := range n.Sets {
			from, generated := s.Source.(*source)
			if !generated {
				continue
			}
			is := out.insteadOf(rs, from.written)
			if is == from.written {
				continue
			}
			at := slices.IndexFunc(made, func(m madeSet) bool { return m.was == s })
			if at < 0 {
				at = len(made)
				made = append(made, madeSet{was: s, is: regenerated(s, is)})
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

// regenerated is the same set, from another list.
func regenerated(s *Set, from *written) *Set {
	next := *s
	old := s.Source.(*source)
	next.Source = old.site.from(from, old.forms)
	return &next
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
