package dataplane

import (
	"fmt"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/telemetry"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// entriesHeadroom is the factor by which a workload may exceed maxEntries, so that operators get an alert before
// any peer is refused.
const entriesHeadroom = 2

// Coverage describes how much of the cluster the identity index and the policies cover.
type Coverage int32

const (
	Complete Coverage = iota
	Stale             // complete when it was cached, and being refreshed
	Partial           // never complete so far
)

// SetCoverage sets the coverage. Running workloads are not newly isolated until it is Complete.
func (dp *Manager) SetCoverage(c Coverage) {
	previous := Coverage(dp.coverage.Swap(int32(c)))
	if previous != c {
		dp.ReconcileAll("cluster view")
	}
}

// Coverage returns the value of the last SetCoverage.
func (dp *Manager) Coverage() Coverage { return Coverage(dp.coverage.Load()) }

// wasRunning reports whether the container started before this daemon could apply its rules.
func (w *workload) wasRunning() bool { return w.adopted || !w.Record().StartSeen }

func (w *workload) limitError(entries int) error {
	limit := w.dp.cfg.MaxEntries
	effect := fmt.Sprintf("all are applied, but new peers will be refused beyond %d", entriesHeadroom*limit)
	if entries > entriesHeadroom*limit {
		effect = "active peers stay and removals apply, but additions that do not fit are refused"
	}
	return fmt.Errorf("%w: %s: %d entries, bound %d (maxEntries); %s", errLimit, w, entries, limit, effect)
}

// reportEntries warns while a workload exceeds maxEntries. It alerts when that begins and when the headroom runs out.
func (w *workload) reportEntries(g *nsHandle, entries int) {
	// The level is 0 up to maxEntries, 1 up to twice as many, and entriesHeadroom beyond that.
	level := min(max(0, entries-1)/w.dp.cfg.MaxEntries, entriesHeadroom)
	text := ""
	if level > 0 {
		text = w.limitError(entries).Error()
	}
	w.scope.Warn("bound", text)
	if level > g.entriesLevel {
		verdict := policy.Allow
		if level == entriesHeadroom {
			verdict = policy.Deny
		}
		w.scope.AlertLimit(alert.Party{Service: "node"}, alert.High, verdict, text,
			"use CIDR blocks instead of single peers, split the service, or raise maxEntries in the configuration of bulkheadd")
	}
	g.entriesLevel = level
}

// limitedSets maps values of the limit label to the prefix of the sets' names.
var limitedSets = map[string]string{
	"seen-peers":     "seen_",
	"denied-peers":   "denied_",
	"served-clients": "served",
	"udp-requests":   "clients",
	"spill":          "spill_",
	"reply-ports":    "ports_",
	"udp-cache":      "recent_",
	"fragments":      "pieces",
	"resets":         "refused",
	"guest-clients":  "accepted",
}

func (dp *Manager) fillCollectors() []prometheus.Collector {
	fullest := func(limit string, fillOf func(*workload) float64) prometheus.Collector {
		return telemetry.Fill(limit, func() (fill float64) {
			for _, w := range dp.all() {
				fill = max(fill, fillOf(w))
			}
			return fill
		})
	}
	out := []prometheus.Collector{
		telemetry.Fill("workloads", func() float64 { return float64(dp.Count()) / maxWorkloads }),
		telemetry.Fill("identities", dp.index.Fill),
		telemetry.Fill("entries", func() float64 { return dp.mostEntries() / float64(dp.cfg.MaxEntries) }),
		fullest("dns-names", func(w *workload) float64 {
			table, _ := w.names.Fill()
			return table
		}),
		fullest("dns-answers", func(w *workload) float64 {
			_, queue := w.names.Fill()
			return queue
		}),
	}
	for limit, prefix := range limitedSets {
		out = append(out, fullest(limit, func(w *workload) float64 { return w.usage.Fill(prefix) }))
	}
	return out
}
