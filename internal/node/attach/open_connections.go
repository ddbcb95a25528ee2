package attach

import (
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/procinfo"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// learnOpen learns connections that were open before adoption; they can last for days and would otherwise be missing
// from generated policy. Connections that enforcement closes are not learned.
func (h *Handler) learnOpen(id string, list []procinfo.OpenConnection) {
	me := h.index.View().Workload(id)
	if me == nil {
		return // ended meanwhile
	}
	now, mode := h.now(), h.desired.Snapshot().Modes.Of(me.Service)
	for _, c := range list {
		verdict := policy.Allow
		if mode != policy.Learn && h.denies(me, c) {
			verdict = policy.Alert
		}
		if verdict == policy.Allow || mode == policy.AlertMode {
			h.dataplane.Report(id, flow.Record{Time: now, Workload: id, Event: flow.NewConnection, Direction: c.Direction, Client: c.Client, Server: c.Server,
				Protocol: identity.TCP, Port: c.Port, Verdict: verdict, Count: 1, Late: true})
		}
	}
}

// denies reports whether policy denies a connection at the workload's own end.
func (h *Handler) denies(me *identity.Workload, c procinfo.OpenConnection) bool {
	view := h.index.View()
	conn := policy.Connection{Client: view.PeerFor(me, view.Peer(c.Client)), Server: view.PeerFor(me, view.Peer(c.Server)), Protocol: identity.TCP, Port: c.Port}
	own := identity.Peer{Kind: identity.Pod, Addr: c.Client, Workload: me}
	if c.Direction == policy.Egress {
		conn.Client = own
		return h.desired.Snapshot().Policies.Set.Evaluate(view, conn).Egress.Verdict == policy.Deny
	}
	own.Addr, conn.Server = c.Server, own
	return h.desired.Snapshot().Policies.Set.Evaluate(view, conn).Ingress.Verdict == policy.Deny
}
