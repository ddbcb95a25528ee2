package flow

import (
	"cmp"
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

func (s *suggester) isStateful(svc identity.Service) bool {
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
		reason:   inferred("members", "members of a stateful set reach each other."),
	}
	all := map[ports]bool{}
	maps.Copy(all, s.declared[svc])
	for _, p := range s.Listening[svc] {
		all[ports{p.Protocol, p.Port}] = true
	}
	dynamic := n
	for _, p := range slices.SortedFunc(maps.Keys(all), ports.compare) {
		if p.protocol == identity.TCP && isEphemeral(p.port) && !s.declared[svc][p] {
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

// declaredPorts returns the container ports of each service, and the target ports of the Services in front of it.
func declaredPorts(v *identity.View) map[identity.Service]map[ports]bool {
	out := map[identity.Service]map[ports]bool{}
	add := func(svc identity.Service, protocol identity.Protocol, port uint16) {
		if out[svc] == nil {
			out[svc] = map[ports]bool{}
		}
		out[svc][ports{cmp.Or(protocol, identity.TCP), port}] = true
	}
	for _, w := range v.Workloads {
		for _, p := range w.Ports {
			add(w.Service, p.Protocol, p.Port)
		}
	}
	for _, ks := range v.Services {
		for _, w := range v.Behind(ks.Namespace, ks.Name) {
			for _, p := range ks.Ports {
				if p.TargetName == "" { // a named target port is already among the container ports
					add(w.Service, p.Protocol, cmp.Or(p.Target, p.Port))
				}
			}
		}
	}
	return out
}
