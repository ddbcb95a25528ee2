package sequence

import (
	"fmt"
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/portset"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// condition must hold whenever one of its objects is written.
type condition struct {
	objects []*object
	// essential means that it decides the packets of a known service. The others prevent false alerts and protect future
	// pods, and are given up if no order meets them.
	essential bool
	twoNodes  bool

	// gaps describes the wrong verdicts after an object has moved from a version to its current one.
	gaps func(o *object, from int) []string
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
	known := map[string][]string{s.allAt(before): nil, s.allAt(after): nil}
	gaps := func(*object, int) []string {
		key := stateOf(s.objects)
		if _, evaluated := known[key]; !evaluated {
			known[key] = slices.Concat(s.wrongCalls(denying), s.wrongLookups(denying))
		}
		return known[key]
	}
	return &condition{objects: s.objects, essential: denying == policy.Enforce && s.isReal(), gaps: gaps}
}

// wrongCalls describes, for each direction, the first call that is wrongly denied and the first that wrongly passes.
func (s *subject) wrongCalls(denying policy.Mode) (out []string) {
	first, last, current := s.first(), s.last(), s.current()
	for _, d := range directions {
		wrong := map[string][]string{} // by outcome
		for _, peer := range s.currentPeers(d) {
			var cut, opened portset.Set
			was, will := first.allowed(d, peer, denying), last.allowed(d, peer, denying)
			for family, is := range current.allowed(d, peer, denying) {
				cut = cut.Or(was[family].And(will[family]).Without(is))
				opened = opened.Or(is.Without(was[family]).Without(will[family]))
			}
			for outcome, ports := range map[string]portset.Set{"can be denied": cut, "can pass": opened} {
				if len(ports) > 0 {
					wrong[outcome] = append(wrong[outcome], s.call(d, peer, ports))
				}
			}
		}

		for outcome, calls := range wrong {
			if len(calls) > 1 {
				outcome = "and other calls " + outcome
			}
			out = append(out, calls[0]+" "+outcome)
		}
	}
	return out
}

func (s *subject) call(d policy.Direction, peer *effect.Party, ports portset.Set) string {
	client, server := s.Party, peer
	if d == policy.Ingress {
		client, server = server, client
	}
	words := s.planner.universe.Words
	return fmt.Sprintf("%s → %s (%s)", client.Display(words), server.Display(words), ports)
}

// wrongLookups describes the first lookup with a wrong verdict.
func (s *subject) wrongLookups(denying policy.Mode) []string {
	first, last, current := s.first(), s.last(), s.current()
	names := []string{policy.EveryName}
	for _, e := range []*end{first, last, current} {
		names = append(names, slices.Sorted(maps.Keys(e.lookups.Names))...)
	}

	for _, name := range names {
		allowed := current.mayLookUp(name, denying)
		switch {
		case allowed == first.mayLookUp(name, denying) || allowed == last.mayLookUp(name, denying):
		case allowed:
			return []string{fmt.Sprintf("lookups of %s by %s can pass", name, s.Party)}
		default:
			return []string{fmt.Sprintf("lookups of %s by %s can be denied", name, s.Party)}
		}
	}
	return nil
}
