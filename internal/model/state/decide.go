package state

import (
	"net/netip"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/simulate"
)

// Decide evaluates a connection at both ends, regardless of modes. A quarantine also applies at its end. A
// peer of kind Node without an address is the node of the workload at the other end.
func (s *State) Decide(c policy.Connection) policy.Decision {
	view, c := s.resolveNode(c)
	return s.quarantined(view, c, s.Policies.Set.Evaluate(view, c))
}

// DecideSide is the part of [State.Decide] for one end.
func (s *State) DecideSide(c policy.Connection, d policy.Direction) policy.SideDecision {
	view, c := s.resolveNode(c)
	return s.confined(view, c, d, s.Policies.Set.EvaluateSide(view, c, d))
}

// DecideBackends decides a connection to a Service address for each backend.
func (s *State) DecideBackends(c policy.Connection) []policy.BackendDecision {
	backends := s.Policies.Set.EvaluateBackends(s.View, c, nil)
	for i, b := range backends {
		direct := c
		direct.Server, direct.Port = b.Server, b.Port
		if b.Server.Workload == c.Client.Workload { // a direct call to itself would pass any quarantine
			b.Decision.Egress = s.confined(s.View, c, policy.Egress, b.Decision.Egress)
		}
		backends[i].Decision = s.quarantined(s.View, direct, b.Decision)
	}
	return backends
}

// Outcome returns what happens to a connection under the modes of both ends. A connection to a Service address has
// the outcome of its most permissive backend.
func (s *State) Outcome(c policy.Connection) policy.Verdict {
	client := s.ModeOf(c.Client)
	if !s.hasBackends(c) {
		return Outcome(s.Decide(c), client, s.ModeOf(c.Server))
	}
	best := policy.Deny
	for _, b := range s.DecideBackends(c) {
		best = max(best, Outcome(b.Decision, client, s.ModeOf(b.Server)))
	}
	return best
}

// hasBackends reports whether the server of a connection is a Service port that leads to workloads.
func (s *State) hasBackends(c policy.Connection) bool {
	key := identity.VIPKey{Addr: c.Server.Addr, Protocol: c.Protocol, Port: c.Port}
	return c.Server.Workload == nil && len(s.View.Backends(key)) > 0 && s.View.EmptyPort(key) == nil
}

// Outcome combines a decision with the modes of both ends. The stricter end wins.
func Outcome(d policy.Decision, client, server policy.Mode) policy.Verdict {
	return min(d.Egress.Under(client), d.Ingress.Under(server))
}

// World wraps the state for package simulate, which evaluates learned edges. The end "node" of an edge is the node of
// the workload at the other end, whichever node evaluates the edge.
func (s *State) World() simulate.World { return s.world(s.Decide) }

// BriefWorld is like World for callers that need no explanations; see [policy.Set.EvaluateBrief].
func (s *State) BriefWorld() simulate.World {
	return s.world(func(c policy.Connection) policy.Decision {
		view, c := s.resolveNode(c)
		return s.quarantined(view, c, s.Policies.Set.EvaluateBrief(view, c))
	})
}

func (s *State) world(decide func(policy.Connection) policy.Decision) simulate.World {
	return simulate.World{
		Set: s.Policies.Set,
		Judge: func(c policy.Connection) policy.Decision {
			// Without an address, Decide takes the node of the other end.
			if c.Client.Kind == identity.Node && c.Server.Workload != nil {
				c.Client.Addr = netip.Addr{}
			}
			if c.Server.Kind == identity.Node && c.Client.Workload != nil {
				c.Server.Addr = netip.Addr{}
				if resolver, runs := resolve.NodeResolver(s.View, c.Client.Workload); runs && c.Port == identity.DNSPort {
					c.Server = resolver
				}
			}
			return decide(c)
		},
		Outcome: func(d policy.Decision, c policy.Connection) policy.Verdict {
			if d.Verdict != policy.Allow && s.hasBackends(c) { // such as a resolver's Service, which has no mode itself
				return s.Outcome(c)
			}
			return Outcome(d, s.ModeOf(c.Client), s.ModeOf(c.Server))
		},
	}
}

// resolveNode completes a connection with a Node peer that has no address: the peer gets the address of the node that
// runs the workload at the other end. If that node is remote and its address is unknown, resolveNode instead returns a
// view in which it is the local node. It also replaces a Resolver peer with one of the client's own resolvers.
func (s *State) resolveNode(c policy.Connection) (*identity.View, policy.Connection) {
	c.Server = resolve.OwnResolver(s.View, c.Client.Workload, c.Server)
	if w := c.Client.Workload; c.Lookup != "" && w != nil && s.UnreadableFor(w.ID) != "" {
		c.Lookup = "" // no lookup is stopped, because the unreadable policy may allow it
	}
	view := s.View
	node := &c.Client      // the end that may be a node
	w := c.Server.Workload // the workload at the other end
	nodeIsServer := c.Server.Kind == identity.Node
	if nodeIsServer {
		node = &c.Server
		w = c.Client.Workload
	}
	if node.Kind != identity.Node || node.Addr.IsValid() || w == nil {
		return view, c
	}
	switch {
	case nodeIsServer && resolve.APIServerAt(view, w.Node, c.Protocol, c.Port).IsValid():
		node.Addr = resolve.APIServerAt(view, w.Node, c.Protocol, c.Port)
	case len(view.Nodes[w.Node].Addrs) > 0:
		node.Addr = view.Nodes[w.Node].Addrs[0]
	case !view.IsHere(w):
		remoteView := *view
		remoteView.Node = w.Node
		view = &remoteView
	case len(view.NodeAddrs) > 0:
		node.Addr = view.NodeAddrs[0]
	}
	return view, c
}

// quarantined applies the quarantines of both ends to the decision of the policies.
func (s *State) quarantined(view *identity.View, c policy.Connection, d policy.Decision) policy.Decision {
	d.Egress = s.confined(view, c, policy.Egress, d.Egress)
	d.Ingress = s.confined(view, c, policy.Ingress, d.Ingress)
	d.Verdict = min(d.Egress.Verdict, d.Ingress.Verdict)
	return d
}
