package observe

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/record"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// HandleEnded records connections that Bulkhead ended. They raise no alert, because they were allowed when they began.
func (ob *Observer) HandleEnded(id string, r flow.Record) {
	view := ob.index.View()
	state := ob.desired.Snapshot()
	c := alert.Case{Record: r, Workload: view.Workload(id)}
	client := view.ResolveClient(c.Workload, view.Peer(r.Client))
	server := view.PeerFor(c.Workload, view.Peer(r.Server))
	c.Client, c.Server = reportingEnd(c.Workload, &r, client, server)
	conn := policy.Connection{Client: c.Client, Server: c.Server, Protocol: r.Protocol, Port: r.Port}
	c.Decision = state.At(view).Decide(conn)

	peer := &c.Server
	if r.Direction == policy.Ingress {
		peer = &c.Client
	}
	var peerEnded bool
	*peer, peerEnded = ob.ownerOfClosed(*peer, &r, c.Decision.Side(r.Direction).Verdict == policy.Allow)
	row, reason := flowRow(&c), c.Decision.Side(r.Direction).Reason
	row.Event = "ended"
	if peerEnded { // its address has lost the permission, but no policy denies its service
		row.Rule, reason = endedNote, endedNote
	}

	ob.flows.Add(ob.hooks.History.Add(&record.Call{
		Row: row, Record: r, Workload: c.Workload, Connection: conn, State: state.At(view), Decision: c.Decision.Side(r.Direction),
	}))
	ob.log.Info("connections ended", "workload", row.Workload, "client", row.ClientIP, "server", row.ServerIP, "proto", row.Protocol,
		"port", r.Port, "count", r.Count, "reason", reason)
}

// likelyBackends narrows the backends of a call to a Service to those that are ready and that it can have passed to, so
// that no edge is learned for the others. A call that reaches a denied backend has a record of its own.
func (ob *Observer) likelyBackends(c *Call) []identity.Backend {
	hasOtherEdge := func(b identity.Backend) bool {
		return b.Workload.Service != c.Backends[0].Workload.Service || b.Port != c.Backends[0].Port
	}
	if !slices.ContainsFunc(c.Backends, hasOtherEdge) {
		return c.Backends // they all share one edge
	}
	state := ob.desired.Snapshot().At(c.view)
	denied := map[*identity.Workload]bool{}
	for _, b := range state.DecideBackends(c.Connection()) {
		denied[b.Server.Workload] = desired.Outcome(b.Decision, state.ModeOf(c.Client), state.ModeOf(b.Server)) != policy.Allow
	}
	ready := exceptUnlessAll(c.Backends, func(b identity.Backend) bool { return b.Workload.Unready })
	return exceptUnlessAll(ready, func(b identity.Backend) bool { return denied[b.Workload] })
}

// exceptUnlessAll returns the backends for which drop is false, or all of them if none would remain.
func exceptUnlessAll(list []identity.Backend, drop func(identity.Backend) bool) []identity.Backend {
	if kept := slices.DeleteFunc(slices.Clone(list), drop); len(kept) > 0 {
		return kept
	}
	return list
}

// refusedByProxy reports whether an allowed call went to a Service whose pods are gone or not ready. It reached no
// server, so its unfamiliar edge is no reason for an alert.
func refusedByProxy(view *identity.View, c *alert.Case) bool {
	r := &c.Record
	if c.Server.Kind != identity.VIP || r.Stopped() {
		return false
	}
	e := view.EmptyPort(identity.VIPKey{Addr: r.Server, Protocol: r.Protocol, Port: r.Port})
	return e != nil && len(e.Former)+len(e.Remembered) > 0
}
