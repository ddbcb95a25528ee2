// Package upstream finds the queries that DNS servers forward, and decides whether they would survive a restart.
//
// The built-in rule for DNS allows them only while the upstream is also a resolver of the server's container. That usually
// ends when the host is pointed at the server, and the container then starts again.
package upstream

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Reason explains the rule for an upstream.
const Reason = "An upstream of this resolver. It stays allowed if the container's own resolvers change."

// Query is a connection from a DNS server to one of its upstreams.
type Query struct {
	Call permit.Call // for the egress rule that allows it

	// Restarted is the connection once the server's container has other resolvers.
	Restarted policy.Connection
	now       policy.Connection
}

// Judge evaluates a connection, regardless of modes.
type Judge func(policy.Connection) policy.Decision

// LacksRule reports whether the query is allowed only for as long as the container keeps its resolvers.
func (q *Query) LacksRule(judge Judge) bool {
	return judge(q.now).Egress.Verdict == policy.Allow && judge(q.Restarted).Egress.Verdict != policy.Allow
}

// WithoutRule returns the calls of the queries that lack a rule.
func WithoutRule(view *identity.View, edges []flow.Edge, judge Judge) (out []permit.Call) {
	for _, q := range Queries(view, edges) {
		isSame := func(c permit.Call) bool { return c.String() == q.Call.String() }
		if q.LacksRule(judge) && !slices.ContainsFunc(out, isSame) {
			out = append(out, q.Call)
		}
	}
	return out
}

// Queries returns the queries that DNS servers were seen to send. One over UDP stands for TCP too, because a truncated
// response is requested again that way.
func Queries(view *identity.View, edges []flow.Edge) (out []Query) {
	var queried []identity.Service
	for i := range edges {
		if e := &edges[i]; e.IsQuery() && e.Allowed() {
			queried = append(queried, e.Server.Service)
		}
	}
	resolvers := directory.Resolvers(view, queried)

	for i := range edges {
		e := &edges[i]
		if e.Client.Kind != identity.Pod || resolvers[e.Client.Service] == nil || !e.Allowed() {
			continue
		}
		seen := resolve.SeenEdge(view, e)
		for _, client := range seen.Clients {
			for _, server := range serversOf(e, seen.Servers) {
				c := policy.Connection{Client: client, Server: server, Protocol: seen.Protocol, Port: seen.Port}
				out = append(out, queriesOf(view, e, c)...)
			}
		}
	}
	return out
}

// serversOf prefers the recorded addresses of an edge to the resolvers that its client has now.
func serversOf(e *flow.Edge, current []identity.Peer) (out []identity.Peer) {
	if e.Server.Kind != identity.Resolver || len(e.Addrs.Items) == 0 {
		return current
	}
	for _, a := range e.Addrs.Items {
		out = append(out, identity.Peer{Kind: identity.Resolver, Addr: a.What})
	}
	return out
}

// queriesOf returns the queries that one connection of an edge stands for.
func queriesOf(view *identity.View, e *flow.Edge, c policy.Connection) (out []Query) {
	if c.Client.Workload == nil || !c.Server.Addr.IsValid() || c.Server.Addr.IsLoopback() {
		return nil
	}
	restarted := *c.Client.Workload
	restarted.Resolvers = []netip.Addr{} // nil means that they are not known

	server := permit.Block(identity.Single(c.Server.Addr))
	if behind := resolve.ServersOf(view, e); e.Server.Kind != identity.Resolver && len(behind) > 0 {
		server = permit.EndOf(view, behind[0], e.Port, nil)
	}

	protocols := []identity.Protocol{c.Protocol}
	if c.Protocol == identity.UDP {
		protocols = append(protocols, identity.TCP)
	}
	for _, c.Protocol = range protocols {
		q := Query{now: c, Restarted: c}
		q.Restarted.Client.Workload = &restarted
		q.Call = permit.Call{
			Client: permit.EndOf(view, c.Client, 0, nil), Server: server, Protocol: c.Protocol, Port: e.Port,
			Only: []policy.Direction{policy.Egress}, Own: true,
		}
		out = append(out, q)
	}
	return out
}
