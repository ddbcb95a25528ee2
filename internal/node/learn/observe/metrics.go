package observe

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/telemetry"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// flowCounters count since the start of the daemon.
type flowCounters struct {
	denied, wouldDeny, spoofed, raw atomic.Uint64

	connections [3][3]atomic.Uint64 // by direction (0 if unknown) and verdict
}

// Denials returns how many connections were denied, and how many passed only because of the mode.
func (ob *Observer) Denials() (denied, wouldDeny uint64) {
	return ob.counters.denied.Load(), ob.counters.wouldDeny.Load()
}

// Collectors returns the metrics of the component.
func (ob *Observer) Collectors() []prometheus.Collector {
	return []prometheus.Collector{
		telemetry.Gauge("bulkhead_graph_edges", "Edges of the service graph.",
			telemetry.Single(func() int { return ob.Graph.Stats().Edges })),
		telemetry.Counter("bulkhead_connections_total",
			"New connections and denied attempts; one between two workloads counts at each end. "+
				"Repeated ones are estimated. "+
				"Verdict alert: policy would deny it, but the mode lets it pass.",
			ob.readConnections, "direction", "verdict"),
		telemetry.Counter("bulkhead_guard_drops_total",
			"Frames that guards dropped: a forged source (spoof), or a bypass of the rules of the workload (raw).",
			ob.readGuardDrops, "reason"),
	}
}

func (ob *Observer) count(r *flow.Record) {
	c := &ob.counters
	n := r.Count
	if r.Event != flow.Usage {
		n = max(n, 1)
	}
	verdict := r.Verdict
	if r.Event == flow.Denied {
		verdict = policy.Deny
	}
	switch verdict {
	case policy.Deny:
		c.denied.Add(n)
	case policy.Alert:
		c.wouldDeny.Add(n)
	}
	switch r.Event {
	case flow.Spoof:
		c.spoofed.Add(n)
	case flow.Raw:
		c.raw.Add(n)
	default:
		c.connections[r.Direction][verdict].Add(n)
	}
}

func (ob *Observer) readConnections(out telemetry.Emit) {
	directions := [...]string{0: "unknown", policy.Egress: "egress", policy.Ingress: "ingress"}
	for i, direction := range directions {
		for _, v := range []policy.Verdict{policy.Deny, policy.Alert, policy.Allow} {
			out(float64(ob.counters.connections[i][v].Load()), direction, v.String())
		}
	}
}

func (ob *Observer) readGuardDrops(out telemetry.Emit) {
	out(float64(ob.counters.spoofed.Load()), "spoof")
	out(float64(ob.counters.raw.Load()), "raw")
}
