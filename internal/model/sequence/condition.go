package sequence

import (
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/portset"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// condition must hold whenever one of its objects is written.
type condition struct {
	objects []*object
	// essential means that it decides the packets of a known service. The others prevent false alerts and protect future
	// pods, and are given up if no order meets them.
	essential bool
	twoNodes  bool

	// gaps returns the wrong verdicts after an object has moved from a version to its current one.
	gaps func(o *object, from int) []gap
}

func (c *condition) register() {
	for _, o := range c.objects {
		o.conditions = append(o.conditions, c)
	}
}

func (p *planner) addConditions() {
	for _, s := range p.subjects {
		s.condition(policy.Enforce).register()
		s.condition(policy.Learn).register()
	}
	for _, c := range p.crossings() {
		objects := slices.Concat(c.client.objects, c.server.objects)
		(&condition{objects: objects, essential: true, twoNodes: true, gaps: c.gaps}).register()
	}
}

// condition requires that a subject keeps the verdicts that are equal before and after, if modes from a given one deny.
func (s *subject) condition(denying policy.Mode) *condition {
	known := map[string][]gap{s.allAt(before): nil, s.allAt(after): nil}
	gaps := func(*object, int) []gap {
		key := stateOf(s.objects)
		if _, evaluated := known[key]; !evaluated {
			known[key] = slices.Concat(s.wrongCalls(denying), s.wrongLookups(denying))
		}
		return known[key]
	}
	return &condition{objects: s.objects, essential: denying == policy.Enforce && s.isReal(), gaps: gaps}
}

// wrongCalls returns the calls that are wrongly denied or wrongly pass.
func (s *subject) wrongCalls(denying policy.Mode) (out []gap) {
	first, last, current := s.first(), s.last(), s.current()
	for _, d := range directions {
		for _, peer := range s.currentPeers(d) {
			var cut, opened portset.Set
			was, will := first.allowed(d, peer, denying), last.allowed(d, peer, denying)
			for family, is := range current.allowed(d, peer, denying) {
				cut = cut.Or(was[family].And(will[family]).Without(is))
				opened = opened.Or(is.Without(was[family]).Without(will[family]))
			}

			if len(cut) > 0 {
				out = append(out, gap{subject: s, direction: d, peer: peer, ports: cut})
			}
			if len(opened) > 0 {
				out = append(out, gap{subject: s, direction: d, peer: peer, ports: opened, passes: true})
			}
		}
	}
	return out
}

// wrongLookups returns the lookups with a wrong verdict.
func (s *subject) wrongLookups(denying policy.Mode) (out []gap) {
	first, last, current := s.first(), s.last(), s.current()
	names := []string{policy.EveryName}
	for _, e := range []*end{first, last, current} {
		names = ordered.Union(names, slices.Collect(maps.Keys(e.lookups.Names)))
	}

	for _, name := range names {
		allowed := current.mayLookUp(name, denying)
		if allowed != first.mayLookUp(name, denying) && allowed != last.mayLookUp(name, denying) {
			out = append(out, gap{subject: s, direction: policy.Egress, name: name, passes: allowed})
		}
	}
	return out
}
