// Package telemetry has the building blocks of the Prometheus metrics that each component defines. A scrape only
// copies numbers: it must not hold a lock that a DNS response or a container start waits for any longer than that.
// No label takes a value that a container can choose.
package telemetry

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/firewall"
)

// Emit reports one sample with its label values.
type Emit func(value float64, labels ...string)

// Gauge returns a gauge whose samples are read at scrape time.
func Gauge(name, help string, read func(Emit), labels ...string) prometheus.Collector {
	return scraped{prometheus.NewDesc(name, help, labels, nil), prometheus.GaugeValue, read}
}

// Counter returns a counter whose samples are read at scrape time.
func Counter(name, help string, read func(Emit), labels ...string) prometheus.Collector {
	return scraped{prometheus.NewDesc(name, help, labels, nil), prometheus.CounterValue, read}
}

// Fill returns the series of bulkhead_limit_fill_ratio for one limit.
func Fill(limit string, read func() float64) prometheus.Collector {
	opts := prometheus.GaugeOpts{
		Name:        "bulkhead_limit_fill_ratio",
		Help:        "Usage of a limit, where 1 is full. For limits per workload, the highest usage.",
		ConstLabels: prometheus.Labels{"limit": limit},
	}
	return prometheus.NewGaugeFunc(opts, read)
}

// Single adapts a function that returns a single sample without labels.
func Single[N int | uint64 | float64](read func() N) func(Emit) {
	return func(out Emit) { out(float64(read())) }
}

// Duration returns a histogram of durations in seconds.
func Duration(name, help string) prometheus.Histogram {
	return prometheus.NewHistogram(prometheus.HistogramOpts{Name: name, Help: help, Buckets: durations})
}

type scraped struct {
	desc *prometheus.Desc
	kind prometheus.ValueType
	read func(Emit)
}

func (s scraped) Describe(out chan<- *prometheus.Desc) { out <- s.desc }

func (s scraped) Collect(out chan<- prometheus.Metric) {
	s.read(func(value float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(s.desc, s.kind, value, labels...)
	})
}

// durations are the histogram buckets in seconds.
var durations = []float64{.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30}

// Values of the operation label.
const (
	NetlinkRules    = "rules"    // to change a workload's rules
	NetlinkNames    = "names"    // to allow the addresses of a DNS response
	NetlinkCounters = "counters" // to read the counters of the rules
	NetlinkNode     = "node"     // to follow this node's addresses
)

// Bool converts a boolean to a sample value.
func Bool(is bool) float64 {
	if is {
		return 1
	}
	return 0
}

// NetlinkErrors counts failed kernel requests by operation.
type NetlinkErrors struct{ *prometheus.CounterVec }

// NewNetlinkErrors returns the counter with every series at zero, so that the first error shows as an increase.
func NewNetlinkErrors() NetlinkErrors {
	opts := prometheus.CounterOpts{
		Name: "bulkhead_netlink_errors_total",
		Help: "Failed kernel requests, by operation. All are retried.",
	}
	n := NetlinkErrors{prometheus.NewCounterVec(opts, []string{"operation"})}
	for _, operation := range []string{NetlinkRules, NetlinkNames, NetlinkCounters, NetlinkNode} {
		n.WithLabelValues(operation)
	}
	return n
}

// Count counts err if it comes from the kernel and is not caused by a deleted namespace.
func (n NetlinkErrors) Count(operation string, err error) {
	var errno unix.Errno
	if errors.As(err, &errno) && !errors.Is(err, firewall.ErrGone) {
		n.WithLabelValues(operation).Inc()
	}
}
