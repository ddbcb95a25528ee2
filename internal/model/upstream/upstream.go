// Package upstream decides whether the queries that DNS servers forward would survive a restart. See [flow.Upstream].
package upstream

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Query is a connection from a DNS server to one of its upstreams.
type Query struct {
	Call permit.Call // for the egress rule that allows it

	// Restarted is the connection once the server's container has other resolvers.
	Restarted policy.Connection
	now       policy.Connection
}

// Evaluator evaluates a connection, regardless of modes.
type Evaluator func(policy.Connection) policy.Decision

// LacksRule reports whether the query is allowed only for as long as the container keeps its resolvers.
func (q *Query) LacksRule(evaluate Evaluator) bool {
	return evaluate(q.now).Egress.Verdict == policy.Allow && evaluate(q.Restarted).Egress.Verdict != policy.Allow
}

// WithoutRule returns the calls of the queries that lack a rule.
func WithoutRule(view *identity.View, edges []flow.Edge, evaluate Evaluator) (out []permit.Call) {
	for _, q := range Queries(view, edges) {
		isSame := func(c permit.Call) bool { return c.String() == q.Call.String() }
		if q.LacksRule(evaluate) && !slices.ContainsFunc(out, isSame) {
			out = append(out, q.Call)
		}
	}
	return out
}

// Queries returns the queries that DNS servers were seen to send. One over UDP stands for TCP too, because a truncated
// response is requested again that way.
func Queries(view *identity.View, edges []flow.Edge) (out []Query) {
	for _, u := range flow.Upstreams(view, edges) {
		e := u.Edge
		seen := resolve.SeenEdge(view, e)

		// The rule names the recorded address of a resolver, and the pods behind a Service.
		var server permit.End
		if e.Server.Kind == identity.Resolver {
			seen.Servers = []identity.Peer{{Kind: identity.Resolver, Addr: u.Server.Addr}}
			server = permit.Block(identity.Single(u.Server.Addr))
		} else if behind := resolve.ServersOf(view, e); len(behind) > 0 {
			server = permit.EndOf(view, behind[0], e.Port, nil)
		} else {
			continue
		}

		for _, client := range seen.Clients {
			// Once the container has other resolvers, the query is an ordinary call, which a user may have denied or pruned.
			if e.Server.Kind == identity.Resolver && !view.IsResolverOf(client.Workload, u.Server.Addr) {
				continue
			}
			call := permit.Call{
				Client: permit.EndOf(view, client, 0, nil), Server: server, Port: e.Port,
				Only: []policy.Direction{policy.Egress}, Own: true,
			}
			for _, peer := range seen.Servers {
				out = append(out, queriesOf(call, policy.Connection{Client: client, Server: peer, Protocol: seen.Protocol, Port: seen.Port})...)
			}
		}
	}
	return out
}

// queriesOf returns the queries that one connection stands for. call lacks only their protocol.
func queriesOf(call permit.Call, c policy.Connection) (out []Query) {
	if c.Client.Workload == nil || !c.Server.Addr.IsValid() || c.Server.Addr.IsLoopback() {
		return nil
	}
	restarted := *c.Client.Workload
	restarted.Resolvers = []netip.Addr{} // nil means that they are not known

	protocols := []identity.Protocol{c.Protocol}
	if c.Protocol == identity.UDP {
		protocols = append(protocols, identity.TCP)
	}
	for _, c.Protocol = range protocols {
		call.Protocol = c.Protocol
		q := Query{Call: call, now: c, Restarted: c}
		q.Restarted.Client.Workload = &restarted
		out = append(out, q)
	}
	return out
}
