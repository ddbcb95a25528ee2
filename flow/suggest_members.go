package flow

import (
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
)

func (s *suggester) isStateful(svc identity.Service) bool {
	if r := s.view.Remembered(svc); r != nil && len(s.members[svc]) == 0 {
		return r.Stateful
	}
	return slices.ContainsFunc(s.members[svc], (*identity.Workload).IsStateful)
}

// memberNeeds returns the needs that let the members of a stateful set reach each other. These must
// be inferred, because elections, rejoining and cloning use ports and directions that are never
// observed while the set is healthy or has one member.
func (s *suggester) memberNeeds(svc identity.Service) (out []need) {
	if s.ObservedOnly || !s.isStateful(svc) {
		return nil
	}
	n := need{
		peer:     End{Kind: identity.Pod, Service: svc},
		selector: s.selectorsIn(svc.Namespace).Cluster(svc),
		reason:   inferred(reasons.Members, "members of a stateful set reach each other."),
	}

	// An import stands in for what the service's own workloads do not show yet.
	declared := s.declared[svc]
	all := portSetOf(s.Listening[svc])
	if r := s.view.Remembered(svc); r != nil && len(all) == 0 {
		all = portSetOf(r.Listening)
		if len(s.members[svc]) == 0 {
			declared = portSetOf(r.Declared)
		}
	}
	maps.Copy(all, declared)

	dynamic := n
	for _, p := range slices.SortedFunc(maps.Keys(all), ports.compare) {
		if p.protocol == identity.TCP && isEphemeral(p.port) && !declared[p] {
			dynamic.span = portRange{p.protocol, ephemeralFirst, ephemeralLast}
		} else {
			n.ports = append(n.ports, p)
		}
	}
	if len(n.ports) > 0 {
		out = append(out, n)
	}
	if dynamic.span != (portRange{}) {
		dynamic.reason = inferred("member-ports", "members of a stateful set listen on a port that may change at each start.")
		out = append(out, dynamic)
	}
	return out
}

// withoutMembers omits the needs that the rules between members make redundant.
func (s *suggester) withoutMembers(needs, members []need) []need {
	if len(members) == 0 {
		return needs
	}
	return slices.DeleteFunc(slices.Clone(needs), func(n need) bool {
		return slices.ContainsFunc(members, func(member need) bool { return s.memberRuleCovers(&member, &n) })
	})
}

// memberRuleCovers reports whether a need between members includes the peer and all ports of n.
func (s *suggester) memberRuleCovers(member, n *need) bool {
	if n.peer.Service.Namespace != member.peer.Service.Namespace || n.selector != nil || n.span != member.span {
		return false
	}
	own, _ := s.selectorOf(n.peer.Service)
	selected := len(member.selector) > 0 && includes(own.MatchLabels, member.selector)
	if n.peer != member.peer && !selected {
		return false
	}
	for _, p := range n.ports {
		if !slices.Contains(member.ports, p) {
			return false
		}
	}
	return true
}

// declaredPorts returns [identity.View.DeclaredPorts] as sets.
func declaredPorts(v *identity.View) map[identity.Service]map[ports]bool {
	out := map[identity.Service]map[ports]bool{}
	for svc, list := range v.DeclaredPorts() {
		out[svc] = portSetOf(list)
	}
	return out
}

func portSetOf(list []identity.ContainerPort) map[ports]bool {
	out := map[ports]bool{}
	for _, p := range list {
		out[ports{p.Protocol, p.Port}] = true
	}
	return out
}
