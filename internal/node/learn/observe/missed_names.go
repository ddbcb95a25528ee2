package observe

import (
	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// openMissed allows an address that the workload may have resolved while no daemon was running, and reports whether
// the denial needs no alert; the client retransmits a second later. The address must have belonged to an allowed
// name for a workload of the service, or have been restored already.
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
