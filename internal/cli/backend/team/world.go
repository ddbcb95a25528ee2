package team

import (
	"cmp"
	"fmt"
	"net/netip"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/servicegraph"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/simulate"
)

// world evaluates connections against policies of the namespace and the published decisions of all other policies.
func (n *namespace) world(s *state.State) simulate.World { return n.worldWith(s, presentSides) }

// permanentWorld is like world for the active policies, without the rules that expire and regardless of modes.
func (n *namespace) permanentWorld() simulate.World {
	w := n.worldWith(n.state.Permanent(), permanentSides)
	w.Outcome = regardlessOfModes
	return w
}

func regardlessOfModes(d policy.Decision, _ policy.Connection) policy.Verdict { return d.Verdict }

func permanentSides(e *servicegraph.Edge) *servicegraph.Sides {
	return cmp.Or(e.Permanent, presentSides(e))
}

func presentSides(e *servicegraph.Edge) *servicegraph.Sides {
	return &servicegraph.Sides{Egress: e.Egress, Ingress: e.Ingress}
}

// byConnection returns the published edges by the [keyOf] their connections.
func (n *namespace) byConnection() map[flow.Key]*servicegraph.Edge {
	edges := map[flow.Key]*servicegraph.Edge{}
	for _, e := range n.published {
		seen := resolve.SeenEdge(n.view, &e.Observed.Edge)
		for _, client := range seen.Clients {
			for _, server := range seen.Servers {
				key := keyOf(policy.Connection{Client: client, Server: server, Protocol: seen.Protocol, Port: seen.Port})
				// If several edges have the connection, the smallest key wins, so that the order of the map does not matter.
				if other := edges[key]; other == nil || other.Observed.Compare(e.Observed.Key) > 0 {
					edges[key] = e
				}
			}
		}
	}
	return edges
}

func (n *namespace) worldWith(s *state.State, sides func(*servicegraph.Edge) *servicegraph.Sides) simulate.World {
	edges := n.byConnection()
	w := s.World()
	own := w.Judge
	w.Judge = func(c policy.Connection) policy.Decision {
		d := own(c)
		if e := edges[keyOf(c)]; e != nil {
			d.Egress = n.combine(s.Policies.Set, d.Egress, sides(e).Egress, c.Client)
			d.Ingress = n.combine(s.Policies.Set, d.Ingress, sides(e).Ingress, c.Server)
			d.Verdict = min(d.Egress.Verdict, d.Ingress.Verdict)
		}
		return d
	}
	return w
}

func keyOf(c policy.Connection) flow.Key {
	key := flow.Key{Client: flow.EndOf(c.Client), Server: flow.EndOf(c.Server), Protocol: c.Protocol, Port: c.Port}
	if c.Server.Kind == identity.World && len(c.Names) > 0 { // identify an external host by name, because its addresses change
		key.Server.Name = c.Names[0]
		key.Server.Addr = netip.Addr{}
	}
	return key
}

// combine merges the decision of the namespace's own policies for one end with the published decision of all others.
// It follows the order of the tiers, and of the priorities within the namespace tier. set has the own policies.
func (n *namespace) combine(set *policy.Set, own policy.SideDecision, other servicegraph.Side, end identity.Peer) policy.SideDecision {
	ownRuleMatched := own.By != policy.Key{}
	switch other.Tier {
	case "": // no other policy decides
		return own
	case policy.AdminTier.String(): // it precedes the policies of the namespace, so the published decision applies
	case policy.NamespaceTier.String():
		if ownRuleMatched && prevails(set, own, other) {
			return own
		}
	default: // a later tier, which applies only if the namespace's policies do not decide
		if ownRuleMatched || own.Isolated {
			return own
		}
	}
	return n.publishedDecision(other, end)
}

// prevails reports whether an own rule decides although a published rule of the namespace tier matches too. A Deny rule
// wins if the priorities are equal or unknown.
func prevails(set *policy.Set, own policy.SideDecision, other servicegraph.Side) bool {
	p := set.Find(own.By)
	if p == nil || other.Priority == 0 || other.Priority == servicegraph.PriorityOf(p) {
		return !other.Denied
	}
	bothAllow := own.Verdict == policy.Allow && !other.Denied
	return bothAllow || servicegraph.PriorityOf(p) < other.Priority
}

// unknownOrder describes a published rule that contradicts an own one, if an older daemon has omitted its priority. The
// verdict of [namespace.combine] is then an assumption. Otherwise it returns "".
func unknownOrder(own policy.SideDecision, other servicegraph.Side) string {
	lacksPriority := other.Tier == policy.NamespaceTier.String() && other.Priority == 0
	if !lacksPriority || own.By == (policy.Key{}) || other.Denied == (own.Verdict == policy.Deny) {
		return ""
	}
	return fmt.Sprintf("%s, which administrators manage, contradicts %s, and the daemons are too old to publish which has priority",
		other.Rule, own.Rule)
}

// publishedDecision converts the published decision for one end of a connection, and gives it a reason.
func (n *namespace) publishedDecision(other servicegraph.Side, end identity.Peer) policy.SideDecision {
	out := policy.SideDecision{Isolated: true, Verdict: policy.Deny, Rule: other.Rule}
	service := flow.EndOf(end).Service
	switch {
	case !other.Denied:
		out.Verdict = policy.Allow
		out.Reason = other.Rule + ", which administrators manage, allows it"
	case other.Rule != "":
		out.Reason = other.Rule + ", which administrators manage, denies it"
	case service.Namespace == n.name:
		out.Reason = fmt.Sprintf("a policy that administrators manage isolates %s, and no rule allows it", service)
	default:
		out.Reason = fmt.Sprintf("the policies of %s deny it; ask the owners of namespace %s", service, service.Namespace)
	}
	return out
}
