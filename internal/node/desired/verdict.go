package desired

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/config"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/simulate"
)

// Outcome combines a decision with the modes of both ends. The stricter end wins.
func Outcome(d policy.Decision, client, server policy.Mode) policy.Verdict {
	return min(d.Egress.Under(client), d.Ingress.Under(server))
}

// World wraps policies and modes for package simulate.
func World(view *identity.View, set *policy.Set, m *Modes) simulate.World {
	return simulate.World{
		Set:   set,
		Judge: func(c policy.Connection) policy.Decision { return set.Evaluate(atOwnNode(view, c)) },
		Outcome: func(d policy.Decision, c policy.Connection) policy.Verdict {
			return Outcome(d, m.ModeOf(c.Client), m.ModeOf(c.Server))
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

func onDenyFor(o config.OnDeny, d policy.Direction) policy.OnDeny {
	if d == policy.Egress {
		return o.Egress
	}
	return o.Ingress
}

// WithDenyActions fills in the deny action of both sides. It falls back to Drop if the kernel cannot reject.
func WithDenyActions(o config.OnDeny, s policy.Sides) policy.Sides {
	s.Egress.OnDeny = s.Egress.OnDeny.Or(o.Egress)
	s.Ingress.OnDeny = s.Ingress.OnDeny.Or(o.Ingress)
	if firewall.NoReject() {
		s.Egress.OnDeny, s.Ingress.OnDeny = policy.Drop, policy.Drop
	}
	return s
}

// DenyAction returns "reject" or "drop" for a denial at one end, or "" if the packet passes.
func DenyAction(o config.OnDeny, s policy.SideDecision, d policy.Direction, m policy.Mode) string {
	if s.Under(m) != policy.Deny {
		return ""
	}
	if firewall.NoReject() {
		return policy.Drop.Verb()
	}
	return s.OnDeny.Or(onDenyFor(o, d)).Verb()
}
