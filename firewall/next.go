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
