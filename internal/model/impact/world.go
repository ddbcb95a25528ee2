// Package impact evaluates learned edges against policies and modes, and returns the graph and the previews of the API.
// It has no state and builds on every platform, because the command line also uses it for published edges.
package impact

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/simulate"
)

// Outcome combines a decision with the modes of both ends. The stricter end wins.
func Outcome(d policy.Decision, client, server policy.Mode) policy.Verdict {
	return min(d.Egress.Under(client), d.Ingress.Under(server))
}

// World wraps policies and modes for package simulate.
func World(view *identity.View, set *policy.Set, modeOf func(identity.Peer) policy.Mode) simulate.World {
	return simulate.World{
		Set:   set,
		Judge: func(c policy.Connection) policy.Decision { return set.Evaluate(atOwnNode(view, c)) },
		Outcome: func(d policy.Decision, c policy.Connection) policy.Verdict {
			return Outcome(d, modeOf(c.Client), modeOf(c.Server))
		},
	}
}

// atOwnNode resolves the end "node" of an edge. It is the node of the workload at the other end, whichever node
// evaluates the edge.
func atOwnNode(view *identity.View, c policy.Connection) (*identity.View, policy.Connection) {
	node, w := &c.Client, c.Server.Workload
	if c.Server.Kind == identity.Node {
		node, w = &c.Server, c.Client.Workload
	}
	switch {
	case node.Kind != identity.Node || w == nil:
	case node == &c.Server && c.Port == 53 && slices.Contains(view.Resolvers, node.Addr):
	case len(view.Nodes[w.Node].Addrs) > 0:
		node.Addr = view.Nodes[w.Node].Addrs[0]
	case !view.IsHere(w): // a node without an address is the one that evaluates
		there := *view
		there.Node, node.Addr, view = w.Node, netip.Addr{}, &there
	}
	return view, c
}
