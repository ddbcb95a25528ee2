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
