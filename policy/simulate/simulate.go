package simulate

import (
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxPairs is the maximum number of (client, server) pairs for which an edge is evaluated exhaustively.
const maxPairs = 64

// Edge describes the observed connections between two ends on one port.
type Edge struct {
	Client, Server   string          // display names: services, "node" or an address
	Clients, Servers []identity.Peer // the workloads that were observed at each end, or an address
	Protocol         identity.Protocol
	Port             uint16
	Names            []string // DNS names that clients resolved to the server
	Count            uint64   // connections that passed, regardless of policy; 0 if all were denied
	Denied           uint64
	First, Last      time.Time

	// Via and ViaPort are the Service address and port that the clients called, if any. See [Edge.Through].
	Via     identity.Peer
	ViaPort uint16

	// Hosts replaces Names if the edge merges several named servers. Each of them must be allowed.
	Hosts []string
	// Lookup is the name that the clients have to resolve, if that is known.
	Lookup string
}

// pairs yields the connections that represent the edge. If there are more than maxPairs, it yields
// a sample that includes every client and every server.
func (e *Edge) pairs(yield func(policy.Connection) bool) {
	clients := len(e.Clients)
	servers := len(e.Servers)
	n := clients * servers
	perClient := servers // consecutive connections with the same client
	if n > maxPairs {
		n = max(clients, servers)
		perClient = 1
	}
	for i := range n {
		c := policy.Connection{
			Client:   e.Clients[(i/perClient)%clients],
			Server:   e.Servers[i%servers],
			Protocol: e.Protocol,
			Port:     e.Port,
			Names:    e.Names,
			Lookup:   e.Lookup,
		}
		for host := range e.Hosts {
			c.Names = e.Hosts[host : host+1]
			if !yield(c) {
				return
			}
		}
		if len(e.Hosts) == 0 && !yield(c) {
			return
		}
	}
}

// World is one configuration of policies and modes, such as the current or the proposed one.
type World struct {
	Set *policy.Set
	// Judge evaluates a connection against Set, usually with Set.Evaluate on a View.
	Judge func(policy.Connection) policy.Decision
	// Outcome applies modes to a decision. If it is nil, the decision is the outcome.
	Outcome func(policy.Decision, policy.Connection) policy.Verdict
}

// Change is an edge whose verdict differs in the new world, or that the new policies deny.
type Change struct {
	Edge
	Before policy.Verdict    // the verdict of the old policies, regardless of modes
	Who    policy.Connection // the observed pair of workloads with the strictest verdict
	Side   policy.Direction  // the deciding end
	Rule   string            // the rule that denies or allows; empty for the default verdict
	Reason string
}

// Use counts the observed traffic that a rule decides.
type Use struct {
	Policy      policy.Key
	Rule        string // "shop/cart ingress[0]"
	Source      string // the position of the policy, such as "shop.yaml:14"
	Action      policy.Action
	Inferred    bool   // the annotation bulkhead.dev/reasons reserves the rule for rare events, such as failovers
	Edges       int    // number of edges that the rule decides
	Connections uint64 // number of connections on those edges
}

// Report is the effect of the new world on observed edges.
type Report struct {
	Breaks  []Change // edges that pass now and are denied in the new world
	Denies  []Change // edges that the new policies deny, and that pass only because of the modes
	Opens   []Change // edges that are denied now and allowed in the new world
	Allowed int      // edges that stay allowed
	Denied  int      // edges that stay denied
	Unknown []Edge   // not evaluated, because an end has no known peer
	Rules   []Use    // every rule of the new set, in the order of the set
}

// Unused returns the rules that decide none of the edges. It omits inferred rules, which are meant
// for failovers and releases.
func (r *Report) Unused() []Use {
	var out []Use
	for _, u := range r.Rules {
		if u.Edges == 0 && !u.Inferred {
			out = append(out, u)
		}
	}
	return out
}

// effect is the effect of a change on an edge. If it differs between the edge's pairs of workloads,
// the lowest value wins.
type effect uint8

const (
	breaks  effect = iota // see Report.Breaks
	denies                // see Report.Denies
	opens                 // see Report.Opens
	denied                // the edge stays denied
	allowed               // the edge stays allowed
)

// Compare evaluates edges in two worlds and preserves their order. If from is nil, an edge counts as allowed before if
// it has ever passed.
//
// An edge breaks if it has passed, is not denied now, and would be denied for any pair of its workloads. Edges that
// pass only because of the new world's modes are listed separately, since they break in enforce.
func Compare(from *World, to World, edges []Edge) Report {
	var out Report
	uses := usesOf(to.Set)
	for i := range edges {
		e := &edges[i]
		if len(e.Clients) == 0 || len(e.Servers) == 0 {
			out.Unknown = append(out.Unknown, *e)
			continue
		}
		rules := map[string]bool{}
		result, c := compare(from, &to, e, rules)
		for rule := range rules {
			if u := uses.by[rule]; u != nil {
				u.Edges++
				u.Connections += e.Count
			}
		}
		switch result {
		case breaks:
			out.Breaks = append(out.Breaks, c)
		case denies:
			out.Denies = append(out.Denies, c)
		case opens:
			out.Opens = append(out.Opens, c)
		case denied:
			out.Denied++
		default:
			out.Allowed++
		}
	}
	out.Rules = uses.list()
	return out
}

// compare evaluates each pair of workloads of an edge, and returns the worst effect with a description of its pair. It
// adds the names of the new world's rules that took part to rules.
func compare(from, to *World, e *Edge, rules map[string]bool) (worst effect, out Change) {
	worst = allowed + 1 // higher than every effect, so that the first pair is always recorded
	for q := range e.pairs {
		after := to.evaluate(q)
		after.addRulesTo(rules)
		before := evaluateBefore(from, e, q)
		if result := effectOf(&before, &after, e.Count > 0); result < worst {
			worst = result
			out = Change{Edge: *e, Who: q, Before: before.Verdict}
			out.Side, out.Rule, out.Reason = to.decider(&after, q)
			switch result {
			case breaks, denies:
				out.Reason += to.otherBackends(e, q)
			case opens:
				out.explainOpening(before.Decision, after.Decision)
			}
		}
	}
	return worst, out
}

// evaluateBefore evaluates a connection of an edge in the old world. If there is none (from is nil), the connection counts
// as allowed if the edge has ever passed, and otherwise as denied.
func evaluateBefore(from *World, e *Edge, q policy.Connection) evaluation {
	if from != nil {
		return from.evaluate(q)
	}
	var before evaluation // the zero value denies
	if e.Count > 0 {
		before.Verdict = policy.Allow
		before.outcome = policy.Allow
	}
	return before
}

// explainOpening adjusts the side, rule and reason of an edge that was denied before and passes in the new world.
func (c *Change) explainOpening(before, after policy.Decision) {
	if after.Verdict == policy.Deny {
		c.Reason = "the mode lets it pass; policy still denies it"
		return
	}
	egressDenied := before.Egress.Verdict != policy.Allow
	ingressDenied := before.Ingress.Verdict != policy.Allow
	if after.Verdict == policy.Allow && egressDenied != ingressDenied { // report the end that used to deny it
		c.Side = policy.Ingress
		if egressDenied {
			c.Side = policy.Egress
		}
		c.Rule = after.Side(c.Side).Rule
		c.Reason = after.Side(c.Side).Reason
	}
	if _, _, reason := decider(before); reason != "" {
		c.Reason += "; denied until now: " + reason
	}
}

// effectOf classifies the change of one connection. passed says whether any connection of its edge has ever passed.
func effectOf(before, after *evaluation, passed bool) effect {
	switch {
	case passed && before.outcome != policy.Deny && after.outcome == policy.Deny:
		return breaks
	case before.outcome == policy.Deny && after.outcome != policy.Deny:
		return opens
	case passed && after.outcome != policy.Deny && after.Verdict == policy.Deny:
		return denies
	case before.Verdict == policy.Deny && after.Verdict == policy.Allow:
		return opens
	case after.outcome == policy.Deny:
		return denied
	}
	return allowed
}
