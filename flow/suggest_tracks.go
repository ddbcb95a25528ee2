package flow

import (
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// trackGroup holds the release tracks behind one Kubernetes Service, such as stable and canary.
type trackGroup struct {
	identity.Tracks
	id string // equal for Services with the same generalized selector
}

// findTracks groups services by the Kubernetes Service in front of them. The services of a group are interchangeable if
// they are versions of one application, or if each of them received calls through that Kubernetes Service. Being selected
// by it is not enough, because a Kubernetes Service may select all pods of a chart, for example to collect metrics.
func (s *suggester) findTracks() {
	for _, ks := range s.view.Services {
		name := ks.Namespace + "/" + ks.Name
		g := &trackGroup{Tracks: s.selectorsIn(ks.Namespace).Tracks(ks.Selector)}
		if len(g.Services) == 0 {
			continue
		}
		g.id = fmt.Sprint(g.Selector)
		if g.Versions || !g.Widened {
			s.behind[name] = g
		}
		interchangeable := g.Versions || s.allCalledThrough(g.Services, name)
		if !interchangeable || slices.ContainsFunc(g.Services, s.isStateful) {
			continue
		}
		for _, svc := range g.Services {
			if other := s.tracks[svc]; other == nil || len(g.Selector) < len(other.Selector) {
				s.tracks[svc] = g
			}
		}
		s.prepareStandbys(ks, g)
	}
}

// allCalledThrough reports whether each of the services has received calls through a Kubernetes Service.
func (s *suggester) allCalledThrough(services []identity.Service, front string) bool {
	for _, svc := range services {
		if !slices.ContainsFunc(s.in[svc], func(e *Edge) bool { return e.dialledAs(front) }) {
			return false
		}
	}
	return true
}

// precedes orders groups by the size of their selectors, so that the most general one comes first.
func (g *trackGroup) precedes(o *trackGroup) bool {
	if len(g.Selector) != len(o.Selector) {
		return len(g.Selector) < len(o.Selector)
	}
	return g.id < o.id
}

func (e *Edge) dialledAs(service string) bool {
	return slices.ContainsFunc(e.VIPs.Items, func(vip Seen[Dialled]) bool { return vip.What.Name == service })
}

// prepareStandbys makes the tracks that a Service does not currently select inherit the edges of those that it does.
// Otherwise the policy of an idle track would deny its traffic as soon as the Service is switched to it.
func (s *suggester) prepareStandbys(ks identity.KubeService, g *trackGroup) {
	selected := func(svc identity.Service) bool { return slices.ContainsFunc(s.members[svc], ks.Selects) }
	for _, standby := range g.Services {
		if !g.Widened || selected(standby) || !s.isStandby(standby) {
			continue
		}
		for _, live := range g.Services {
			if selected(live) {
				s.standbyOf[standby] = append(s.standbyOf[standby], live)
			}
		}
	}
}

// isStandby reports whether a service can be a standby track. A version with its own Service and clients cannot, unless
// it is one half of a blue/green pair.
func (s *suggester) isStandby(svc identity.Service) bool {
	for _, v := range s.selectorsOf(svc).plain.MatchLabels {
		if v == "blue" || v == "green" {
			return true
		}
	}
	calledThroughService := slices.ContainsFunc(s.in[svc], func(e *Edge) bool { return len(e.VIPs.Items) > 0 })
	return !calledThroughService
}

// groupOf returns the group that a rule selects instead of an edge's peer, or nil if the peer's own selector
// already covers its future tracks.
func (s *suggester) groupOf(e *Edge, peer identity.Service, dir policy.Direction) *trackGroup {
	g := s.tracks[peer]
	for _, vip := range e.VIPs.Items {
		via := s.behind[vip.What.Name]
		if dir != policy.Egress || via == nil || !slices.Contains(via.Services, peer) {
			continue
		}
		if g == nil || via.precedes(g) {
			g = via
		}
	}
	if g == nil {
		return nil
	}
	if own, _ := s.selectorOf(peer); len(own.MatchExpressions) == 0 && includes(g.Selector, own.MatchLabels) {
		return nil
	}
	return g
}

func includes(labels, subset identity.Labels) bool {
	for k, v := range subset {
		if have, ok := labels[k]; !ok || have != v {
			return false
		}
	}
	return true
}
