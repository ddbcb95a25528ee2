package cluster

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/telemetry"
)

// Collectors returns the metrics of the component.
func (c *Member) Collectors() []prometheus.Collector {
	return []prometheus.Collector{
		telemetry.Gauge("bulkhead_cluster_members", "Cluster members as this node sees them, including itself.",
			c.readMembers, "state"),
		telemetry.Counter("bulkhead_cluster_messages_lost_total",
			"Gossip messages that were refused, arrived too fast, or could not be delivered.",
			c.readGossip, "reason"),
	}
}

func (c *Member) readMembers(out telemetry.Emit) {
	if c == nil {
		return
	}
	out(float64(1+len(c.others(gossip.Alive))), "alive")
	out(float64(len(c.others(gossip.Dead))), "dead")
}

func (c *Member) readGossip(out telemetry.Emit) {
	if c == nil {
		return
	}
	n := c.counters()
	out(float64(n.Refused), "refused")
	out(float64(n.Overflow), "overflow")
	out(float64(n.Unsent), "unsent")
}
