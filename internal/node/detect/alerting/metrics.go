package alerting

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/bulkhead-firewall/bulkhead/alert"
)

// Collectors returns the metrics of the component.
func (am *Manager) Collectors() []prometheus.Collector { return []prometheus.Collector{am.sent} }

// sentCounter is a sink that counts alerts by kind and severity.
type sentCounter struct{ *prometheus.CounterVec }

func newSentCounter() sentCounter {
	opts := prometheus.CounterOpts{Name: "bulkhead_alerts_total", Help: "Alerts sent, excluding deduplicated repeats."}
	c := sentCounter{prometheus.NewCounterVec(opts, []string{"kind", "severity"})}
	// Create every series at 0. Prometheus would see no increase for the first alert of a series that starts at 1.
	for _, kind := range alert.Kinds {
		for _, severity := range alert.Severities {
			c.WithLabelValues(string(kind), string(severity))
		}
	}
	return c
}

func (c sentCounter) Send(a alert.Alert) error {
	c.WithLabelValues(string(a.Kind), string(a.Severity)).Inc()
	return nil
}
