package query

import (
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/lint"
)

// opensUnusedPort reports whether a finding is an ingress rule for all peers with a port that no outside client has
// called. Such a rule may be a mistake, whereas releases before v0.5.0 generated one for a public port.
func (q *Service) opensUnusedPort(set *policy.Set, f lint.Finding) bool {
	var index int
	if _, err := fmt.Sscanf(f.Path, "spec.ingress[%d]", &index); err != nil || f.Check != "open-to-everybody" {
		return false
	}
	all := set.Policies()
	at := slices.IndexFunc(all, func(p *policy.Policy) bool { return p.Key().String() == f.Policy })
	if at < 0 || index >= len(all[at].Spec.Ingress) {
		return true
	}
	view := q.Index.View()
	edges := q.Observer.Edges()
	called := func(port policy.Port) bool {
		return port.Port != nil && port.EndPort == nil && slices.ContainsFunc(edges, func(e flow.Edge) bool {
			if e.Client.Kind != identity.World || e.Server.Kind != identity.Pod || int32(e.Port) != port.Port.IntVal {
				return false
			}
			server := view.StandIn(e.Server.Service)
			return server != nil && slices.ContainsFunc(set.Selecting(server, policy.Ingress), func(p *policy.Policy) bool { return p.Key() == all[at].Key() })
		})
	}
	return slices.ContainsFunc(all[at].Spec.Ingress[index].Ports, func(port policy.Port) bool { return !called(port) })
}
