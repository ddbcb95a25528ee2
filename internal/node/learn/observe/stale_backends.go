package observe

import (
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// meantFor detects a connection that a Service proxy sent to the address of a former backend after another workload
// took that address over. It returns the former backend in that case, and otherwise server.
//
// A connection counts as misdirected if the client has called the former backend on this port, policy allows that, and
// the client has never called the current owner. The client's own record of an allowed call never counts, because it
// has the address that the client dialed.
func (ob *Observer) meantFor(view *identity.View, r *flow.Record, client, server identity.Peer) (_ identity.Peer, misdirected bool) {
	w := view.FormerBackend(r.Server, r.Protocol, r.Port)
	allowedAtClient := r.Direction == policy.Egress && r.Verdict == policy.Allow
	if w == nil || isFrame(r) || allowedAtClient {
		return server, false
	}
	calls := func(p identity.Peer) bool {
		e, known := ob.Graph.Edge(flow.Key{Client: flow.EndOf(client), Server: flow.EndOf(p), Protocol: r.Protocol, Port: r.Port})
		return known && e.Passed() > 0
	}
	former := identity.Peer{Kind: identity.Pod, Addr: r.Server, Workload: w}
	if !calls(former) || calls(server) {
		return server, false
	}
	conn := policy.Connection{Client: client, Server: former, Protocol: r.Protocol, Port: r.Port}
	if ob.desired.Snapshot().At(view).Decide(conn).Verdict != policy.Allow {
		return server, false
	}
	return former, true
}
