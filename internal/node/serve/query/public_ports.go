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
// called. Such a rule may be a mistake. If outside clients do call the port, the rule is probably intended: releases
// before v0.5.0 generated such rules for public ports.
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
	for _, port := range all[at].Spec.Ingress[index].Ports {
		if !calledFromOutside(view, edges, set, all[at].Key(), port) {
			return true
		}
	}
	return false
}

// calledFromOutside reports whether an outside client has called a single port of a service that a policy selects.
func calledFromOutside(view *identity.View, edges []flow.Edge, set *policy.Set, key policy.Key, port policy.Port) bool {
	if port.Port == nil || port.EndPort != nil {
		return false
	}
	hasKey := func(p *policy.Policy) bool { return p.Key() == key }
	for _, e := range edges {
		if e.Client.Kind != identity.World || e.Server.Kind != identity.Pod || int32(e.Port) != port.Port.IntVal {
			continue
		}
		server := view.StandIn(e.Server.Service)
		if server != nil && slices.ContainsFunc(set.Selecting(server, policy.Ingress), hasKey) {
			return true
		}
	}
	return false
}
