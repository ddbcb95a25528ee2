package flow

import (
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
)

var throughAgent = inferred("api-server-agent", "the API server of this cluster can call through its konnectivity agents.")

// addAgents repeats each allowed call of the API server for its agents, unless an agent's call has an edge of its own.
func (s *suggester) addAgents(allowed []*Edge, edges []Edge) {
	agents := directory.APIServerAgents(s.view)
	if len(agents) == 0 || s.ObservedOnly {
		return
	}
	known := map[Key]bool{}
	for i := range edges {
		known[edges[i].Key] = true
	}

	s.ofAgents = map[*Edge]bool{}
	for _, e := range allowed {
		if e.Client != apiServer || e.Server.Kind != identity.Pod {
			continue
		}
		for _, w := range agents {
			call := &Edge{Key: e.Key, Decision: Decision{Accepted: true}}
			call.Client = End{Kind: identity.Pod, Service: w.Service}
			if w.HostNetwork {
				call.Client = anyNode
			}
			if known[call.Key] {
				continue
			}
			known[call.Key] = true
			s.ofAgents[call] = true
			s.in[e.Server.Service] = append(s.in[e.Server.Service], call)
			// An agent without observed traffic gets no policy, which would cut its tunnel to the API server.
			if len(s.in[w.Service])+len(s.out[w.Service]) > 0 && !w.HostNetwork {
				s.out[w.Service] = append(s.out[w.Service], call)
			}
		}
	}
}
