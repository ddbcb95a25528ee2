package exposure

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/portset"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/simulate"
)

type serviceEnd struct {
	service   identity.Service
	direction policy.Direction
}

// use is an edge, seen from one of its ends.
type use struct {
	edge     *flow.Edge
	port     portset.Set
	peer     identity.Peer
	names    []string // DNS names of the peer
	declared bool     // a manifest declares it, and it was never seen
	overTCP  bool     // it is the repetition of a DNS query whose response was truncated, which may be rare
}

// traffic has the uses of one direction of a service.
type traffic struct {
	byName map[string][]use // by each name that the party of the peer may have
	pods   []identity.Service
	others []use // whose peer is not a pod
}

func (s *survey) trafficOf(service identity.Service, d policy.Direction) *traffic {
	key := serviceEnd{service, d}
	if s.traffic[key] == nil {
		s.traffic[key] = &traffic{byName: map[string][]use{}}
	}
	return s.traffic[key]
}

func (s *survey) indexTraffic() {
	for i := range s.Edges {
		if e := &s.Edges[i]; e.Passed() > 0 || !e.Decision.At.IsZero() {
			s.indexEdge(use{edge: e})
			if e.Protocol == identity.UDP && e.IsDNS() && e.Allowed() {
				s.indexEdge(use{edge: e, overTCP: true})
			}
		}
	}
	for _, d := range s.Unseen {
		if d.Complete() {
			s.indexEdge(use{edge: &flow.Edge{Key: d.Key}, declared: true})
		}
	}
}

func (s *survey) indexEdge(u use) {
	var seen simulate.Edge
	if s.Resolve != nil {
		seen = s.Resolve(u.edge)
	} else {
		seen = resolve.SeenEdge(s.State.View, u.edge)
	}
	u.port = portset.Range(u.edge.Protocol, u.edge.Port, u.edge.Port)
	if u.overTCP {
		u.port = portset.Range(identity.TCP, u.edge.Port, u.edge.Port)
	}

	// A call to a resolver's Service is resolved to that address, but its pods are servers too.
	servers := seen.Servers
	if len(servicesOf(servers)) == 0 && u.edge.Server.Kind == identity.Pod {
		servers = slices.Concat(servers, resolve.ServersOf(s.State.View, u.edge))
	}
	for _, server := range servicesOf(servers) {
		s.trafficOf(server, policy.Ingress).add(u, seen.Clients)
	}
	u.names = seen.Names
	for _, client := range servicesOf(seen.Clients) {
		s.trafficOf(client, policy.Egress).add(u, servers)
	}
}

func isPod(p identity.Peer) bool { return p.Workload != nil && !p.Workload.HostNetwork }

func servicesOf(peers []identity.Peer) (out []identity.Service) {
	for _, p := range peers {
		if isPod(p) && !slices.Contains(out, p.Workload.Service) {
			out = append(out, p.Workload.Service)
		}
	}
	return out
}

func (t *traffic) add(u use, peers []identity.Peer) {
	for _, service := range servicesOf(peers) {
		name := service.String()
		if t.byName[name] == nil {
			t.pods = append(t.pods, service)
		}
		t.byName[name] = append(t.byName[name], u)
	}
	for _, u.peer = range peers {
		if isPod(u.peer) {
			continue
		}
		t.others = append(t.others, u)
		for _, name := range u.hostNames() {
			t.byName[name] = append(t.byName[name], u)
		}
		if u.peer.Kind == identity.Node { // it is one peer under all its addresses
			name := flow.EndOf(u.peer).String()
			t.byName[name] = append(t.byName[name], u)
		}
	}
}

// hostNames returns the names of a peer that is not a pod, the best first.
func (u use) hostNames() []string { return append(slices.Clip(u.names), u.peer.Addr.String()) }

// These explain a permission that is excess whether or not it was used.
var (
	awaitsDecision = explanation{api.ClassExcess, "held for review"}
	wasRefused     = explanation{api.ClassExcess, "denied in review"}
)

// explanation returns the class of the permission that a use needs.
func (u use) explanation() explanation {
	switch e := u.edge; {
	case e.Refused():
		return wasRefused
	case e.Waits():
		return awaitsDecision
	case e.Passed() > 0:
		return explanation{class: api.ClassUsed}
	case u.declared:
		return explanation{api.ClassDecided, "declared in a manifest"}
	}
	return explanation{api.ClassDecided, "allowed in review"}
}
