package cluster

import (
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/learned"
)

// nearlyFull is the share of a limit from which the status reports it.
const nearlyFull = 0.8

// warnIfNearlyFull sets a warning for each limit that the cluster approaches, before any data is dropped.
func (c *Member) warnIfNearlyFull() {
	const incomplete = "previews are incomplete" + learned.ForgetHint
	for _, limit := range []struct {
		what   string
		used   float64
		beyond string
	}{
		{"the workloads of other nodes", c.State.Fullness(gossip.Endpoints), "new workloads are refused; add no further nodes"},
		{"the calls of other nodes", c.State.Fullness(gossip.Edges), incomplete},
		{"the distinct calls of the cluster", float64(c.edges.all.Len()) / float64(learned.ClusterLimits.Edges), incomplete},
		{"the archived calls", c.observer.ArchiveFullness(), incomplete},
	} {
		c.health.WarnIf(limit.what, limit.used >= nearlyFull,
			"%s have reached %.0f %% of their limit, beyond which %s", limit.what, 100*nearlyFull, limit.beyond)
	}
}
