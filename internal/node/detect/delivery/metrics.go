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
		telemetry.Counter("bulkhead_sink_lost_alerts_total",
			"Alerts that a sink will never receive: the queue on disk was full (overflow), or the sink refused them (rejected).",
			d.readUndelivered, "sink", "reason"),
	}
}

func (d *Sinks) readQueued(out telemetry.Emit) {
	for _, s := range d.all {
		queued, _ := s.backlog()
		out(float64(queued), s.name)
	}
}

func (d *Sinks) readDelivered(out telemetry.Emit) {
	for _, s := range d.all {
		out(float64(s.delivered.Load()), s.name)
	}
}

func (d *Sinks) readUndelivered(out telemetry.Emit) {
	for _, s := range d.all {
		_, lost := s.backlog()
		out(float64(lost), s.name, "overflow")
		out(float64(s.rejected.Load()), s.name, "rejected")
	}
}
