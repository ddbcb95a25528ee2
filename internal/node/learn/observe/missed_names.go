package observe

import (
	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// openMissed handles the denial of an address that the workload may have resolved while no daemon was running. If the
// address has belonged to an allowed name for a workload of the same service, it allows the address, so that the
// client's retransmission passes. It returns true, meaning that no alert is needed, if it allowed the address or the
// address has been allowed since the denial.
func (ob *Observer) openMissed(c *alert.Case) bool {
	w := ob.dataplane.OfPeer(c.Client)
	if w == nil || c.Server.Kind != identity.World || flow.IsMetadata(c.Sighting.Key.Server) {
		return false
	}
	daemonStart := ob.health.StartTime()
	if !c.Client.Workload.Since.Before(daemonStart) || ob.now().Sub(daemonStart) > flow.NameFloor {
		return false
	}
	if c.Expired == "" {
		return c.Record.Verdict != policy.Allow && len(c.Names) > 0 && c.Decision.Verdict == policy.Allow
	}
	ob.dataplane.OpenName(w, c.Expired, c.Record.Server)
	return true
}

// mayHaveMissedName reports whether a client may have the address of its outside server from a DNS response that no daemon
// has read: it ran before this daemon, the response could still be valid, and its service has not called the address
// without a name before.
func (ob *Observer) mayHaveMissedName(e *Event) bool {
	isBareAddress := e.Server.Kind == identity.World && len(e.names) == 0 && !flow.IsMetadata(e.Sighting.Key.Server)
	if !isBareAddress || e.Record.Direction != policy.Egress || e.reporter == nil || e.Workload == nil {
		return false
	}
	daemonStart := ob.health.StartTime()
	if !e.Workload.Since.Before(daemonStart) || ob.now().Sub(daemonStart) > flow.NameCeiling {
		return false
	}

	edge, found := ob.Graph.Edge(e.key())
	calledBefore := found && edge.Key == e.key() && len(edge.Names.Items) == 0 && edge.First.Before(daemonStart)
	return !calledBefore && len(e.reporter.Resolvers()) > 0 // without resolvers, no daemon would have read a name
}
