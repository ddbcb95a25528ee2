package flow

import (
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// askUnidentified asks about the clients whose addresses are in a network of workloads. Such a client is a host that
// shares the network, or a job that ended before it was identified. Only the user knows which, and a rule for the address
// of a job admits whichever workload gets it next.
func (s *suggester) askUnidentified(svc identity.Service) []question {
	edges := filter(s.in[svc], func(e *Edge) bool {
		isUnknown := e.Client.Kind == identity.World && s.mayBeWorkload(e, policy.Ingress)
		return isUnknown && s.canExpress(e) && !s.isPublished(e) && !s.builtIn(e, policy.Ingress) && !e.Decision.Accepted
	})
	if len(edges) == 0 {
		return nil
	}

	var addrs []string
	for _, e := range edges {
		addrs = append(addrs, e.Client.Addr.String())
	}
	pod := s.words().Pod()
	return []question{{
		kind:  proposal.Unidentified,
		dir:   policy.Ingress,
		edges: edges,
		text: fmt.Sprintf("%s was called from %s, which may have been a %s that ended before it was identified. Allow these calls?",
			s.display(svc), count.List(ordered.Union(addrs), maxListedAddresses), pod),
		choices: []choice{
			{name: "addresses", effect: "yes, also from any " + pod + " that gets the address later"},
			{name: "nobody", effect: "no", replaces: true},
		},
	}}
}
