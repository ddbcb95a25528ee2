package observe

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// reportSharedAddress raises an alert for each denied name that passed because an allowed one has its address. The
// kernel logs an address only once a minute, so usage records count too.
func (ob *Observer) reportSharedAddress(e *Event) {
	for _, key := range e.Sighting.DeniedNames {
		conn := e.Connection()
		conn.Names = []string{key.Server.Name}
		c := e.Case()
		c.Decision = e.State.Decide(conn)
		if c.Decision.Verdict == policy.Allow || e.State.ModeOf(e.Client) == policy.Learn {
			continue // a temporary rule allows it, or nothing is denied yet
		}

		c.Record.Event = flow.NewConnection
		c.Record.Count = 1
		c.Sighting = flow.Sighting{Key: key}
		c.Names = slices.Clone(conn.Names)
		c.SharedWith = e.Sighting.Key.Server.String()
		c.Known = false
		ob.hooks.Report(c, conn)
	}
}
