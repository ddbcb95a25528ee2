package delivery

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/telemetry"
)

// Collectors returns the metrics of the component.
func (d *Sinks) Collectors() []prometheus.Collector {
	return []prometheus.Collector{
		telemetry.Fill("sink-queue", func() float64 { return d.queue.Fill() }),
		telemetry.Gauge("bulkhead_sink_queued_alerts", "Alerts queued on disk for a sink.",
			d.readQueued, "sink"),
		telemetry.Counter("bulkhead_sink_delivered_alerts_total", "Alerts that a sink has accepted.",
			d.readDelivered, "sink"),
		telemetry.Counter("bulkhead_sink_lost_alerts_total", "Alerts that a sink will never receive: the queue on disk was full (overflow), or the sink refused them (rejected).",
			d.readUndelivered, "sink", "reason"),
	}
}

func (d *Sinks) readQueued(out telemetry.Emit) {
	for _, x := range d.all {
		waits, _ := x.backlog()
		out(float64(waits), x.name)
	}
}

func (d *Sinks) readDelivered(out telemetry.Emit) {
	for _, x := range d.all {
		out(float64(x.delivered.Load()), x.name)
	}
}

func (d *Sinks) readUndelivered(out telemetry.Emit) {
	for _, x := range d.all {
		_, lost := x.backlog()
		out(float64(lost), x.name, "overflow")
		out(float64(x.rejected.Load()), x.name, "rejected")
	}
}
