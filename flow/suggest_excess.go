package flow

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxExcessPairs limits the policy evaluations in excess, so that it takes about a second at most.
const maxExcessPairs = 100_000

// excess describes how many unobserved combinations of client, server and port the policies allow. For comparison, it
// gives the same figure for simple per-namespace policies that admit the namespace's own pods and all namespaces that
// were seen to call it.
func (s *suggester) excess(list []Suggestion) string {
	seen := s.seenCalls()
	targets := s.servedPorts(seen)
	if len(s.members)*len(targets) > maxExcessPairs {
		return fmt.Sprintf("Allowed beyond what was seen: not counted for %d services.", len(s.members))
	}
	var policies []policy.Policy
	for _, suggestion := range list {
		policies = append(policies, *suggestion.Policy)
	}
	set, err := policy.NewSet(policies...)
	if err != nil {
		return "Allowed beyond what was seen: not known, " + err.Error()
	}
	namespaceCalls := map[namespacePair]bool{}
	for call := range seen {
		namespaceCalls[call.namespaces()] = true
	}
	peers := s.samplePeers()
	allowed := 0
	allowedPerNamespace := 0
	for to := range targets {
		server, ok := peers[to.service]
		if !ok || slices.Contains(s.resolverPorts(to.service), to.ports) {
			continue // DNS is open to all
		}
		for svc, client := range peers {
			call := serviceCall{client: svc, to: to}
			if svc == to.service || seen[call] {
				continue
			}
			c := policy.Connection{Client: client, Server: server, Protocol: to.protocol, Port: to.port}
			if set.Evaluate(s.view, c).Verdict == policy.Allow {
				allowed++
			}
			if svc.Namespace == to.service.Namespace || namespaceCalls[call.namespaces()] {
				allowedPerNamespace++
			}
		}
	}
	return fmt.Sprintf("Seen between services: %d edges. Allowed beyond these: %d; one policy for each namespace would allow %d.",
		len(seen), allowed, allowedPerNamespace)
}

// serviceCall is a call from one service to a port of another.
type serviceCall struct {
	client identity.Service
	to     servicePort
}

type namespacePair struct{ client, server string }

func (c serviceCall) namespaces() namespacePair {
	return namespacePair{client: c.client.Namespace, server: c.to.service.Namespace}
}

// seenCalls returns the observed calls between services.
func (s *suggester) seenCalls() map[serviceCall]bool {
	seen := map[serviceCall]bool{}
	for svc, edges := range s.in {
		for _, e := range edges {
			if e.Client.Kind == identity.Pod {
				seen[serviceCall{client: e.Client.Service, to: servicePort{svc, portOf(e)}}] = true
			}
		}
	}
	return seen
}

// servedPorts returns the ports that are called or declared.
func (s *suggester) servedPorts(seen map[serviceCall]bool) map[servicePort]bool {
	served := map[servicePort]bool{}
	for call := range seen {
		served[call.to] = true
	}
	for svc, members := range s.members {
		for _, w := range members {
			for _, p := range w.Ports {
				declared := ports{cmp.Or(p.Protocol, identity.TCP), p.Port}
				served[servicePort{svc, declared}] = true
			}
		}
	}
	return served
}

// samplePeers returns one workload with an address for each service.
func (s *suggester) samplePeers() map[identity.Service]identity.Peer {
	peers := map[identity.Service]identity.Peer{}
	for svc, members := range s.members {
		for _, w := range members {
			if len(w.Addrs) > 0 {
				peers[svc] = identity.Peer{Kind: identity.Pod, Addr: w.Addrs[0], Workload: w}
			}
		}
	}
	return peers
}
