package query

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/health"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/telemetry"
	"github.com/bulkhead-firewall/bulkhead/internal/version"
)

// Collectors returns the metrics of the component.
func (q *Service) Collectors() []prometheus.Collector {
	return []prometheus.Collector{
		telemetry.Gauge("bulkhead_build_info", "Always 1, with the versions of the daemon and the kernel.",
			func(out telemetry.Emit) { out(1, version.Release(), health.KernelRelease()) }, "version", "kernel"),
		telemetry.Gauge("bulkhead_policy_errors",
			"Errors in files of policyDir and inventoryDir, and Kubernetes policies that are not active as written.",
			telemetry.Single(q.countErrors)),
		telemetry.Gauge("bulkhead_protection_warnings", "Current reasons for reduced protection, as listed by bulkhead status.",
			telemetry.Single(q.countWarnings)),
		telemetry.Counter("bulkhead_lost_total", "Observations that were dropped, by the queue or table that was full.",
			q.readLosses, "queue"),
	}
}

func (q *Service) readLosses(out telemetry.Emit) {
	counters := q.Dataplane.Counters()
	out(float64(counters.Lost), "flow-log")
	out(float64(counters.Overflow), "seen-peers")
	out(float64(q.Observer.Graph.Stats().Refused), "graph")
	out(float64(q.Observer.Baseline.Refused()), "baseline")
	out(float64(q.Index.Refused()), "identities")
	out(float64(q.Pipeline.Stats().Dropped), "alerts")
}

func (q *Service) countErrors() int {
	_, refused := q.Kubernetes.Warnings()
	_, errs := q.Health.Problems()
	return refused + len(errs)
}

func (q *Service) countWarnings() int {
	apiWarnings, _ := q.Kubernetes.Warnings()
	warnings, _ := q.Health.Problems()
	return apiWarnings + len(warnings) + len(q.Desired.Snapshot().Policies.MissingGroups())
}
