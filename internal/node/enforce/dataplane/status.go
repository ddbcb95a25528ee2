package dataplane

import (
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/partial"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/tamper"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/telemetry"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// metrics are the values that are counted as they occur. All others are read from the workloads.
type metrics struct {
	updates      prometheus.Histogram
	transactions atomic.Uint64 // committed rule changes
	overflow     atomic.Uint64 // see Counters
}

func newMetrics() metrics {
	return metrics{updates: telemetry.Duration("bulkhead_workload_update_duration_seconds",
		"Time from a change that affects a workload (policy, mode, peers, interfaces) until its rules are in the kernel.")}
}

// Describe adds the state of the rules to an API row.
func (w *workload) Describe(row *api.Workload) {
	r := w.Record()
	active := w.Active()
	row.NetNS = r.NetNS
	row.StartSeen = r.StartSeen
	row.Applied = active.applied
	row.Guarded = tamper.Guarded(r.Interfaces)
	for _, ifc := range active.Spec.Interfaces {
		if ifc.Unseen != "" {
			row.Guarded = false
			row.Unguarded = "interface " + ifc.Name + " " + ifc.Unseen
			row.UnguardedCause = "interface " + ifc.Name + " " + ifc.UnseenCause
		}
	}
	sides := active.Spec.Sides
	row.Entries = sides.Ingress.Entries.Len() + sides.Egress.Entries.Len()
	row.Denied = sides.Ingress.Denied.Len() + sides.Egress.Denied.Len()
	if active.err != nil {
		row.Error = active.err.Error()
	} else if !active.Valid {
		row.Error = "not active yet"
		row.Pending = true
	} else if err := w.refusal(); err != nil {
		row.Error = err.Error()
	}
}

// limitationWarning returns one warning for all limitations of a workload, or the zero value. It has a kind only if
// every limitation has a cause.
func limitationWarning(workload string, list []firewall.Limitation) api.Warning {
	if len(list) == 0 {
		return api.Warning{}
	}
	var texts, causes []string
	kind := api.WarningInterface
	for _, l := range list {
		texts = append(texts, l.Text)
		causes = append(causes, l.Cause)
		if l.Machine {
			kind = api.WarningMachine
		}
	}
	text := workload + ": " + strings.Join(texts, "; ")
	if slices.Contains(causes, "") {
		return api.Warning{Text: text}
	}
	return api.Warning{Text: text, Kind: kind, Workload: workload, Reason: strings.Join(causes, "; ")}
}

// The ways in which a workload is protected.
const (
	protectionGuarded   = "guarded"
	protectionUnguarded = "unguarded"
	protectionPending   = "pending"
	protectionFailed    = "failed"
)

// protection returns the protection state of the workload.
func (w *workload) protection() string {
	active := w.Active()
	switch {
	case active.err != nil || w.refusal() != nil:
		return protectionFailed
	case !active.Valid:
		return protectionPending
	case !tamper.Guarded(w.Record().Interfaces):
		return protectionUnguarded
	case slices.ContainsFunc(active.Spec.Interfaces, func(i firewall.Interface) bool { return i.Unseen != "" }):
		return protectionUnguarded
	}
	return protectionGuarded
}

func (dp *Manager) readWorkloads(out telemetry.Emit) {
	type state struct{ mode, protection string }
	counts := map[state]int{} // every combination is reported, even if no workload has it
	for _, mode := range []policy.Mode{policy.Learn, policy.AlertMode, policy.Enforce} {
		for _, p := range []string{protectionGuarded, protectionUnguarded, protectionPending, protectionFailed} {
			counts[state{mode.String(), p}] = 0
		}
	}
	view := dp.index.View()
	modes := dp.desired.Snapshot().Modes
	for _, w := range dp.all() {
		if me := view.Workload(w.id); me != nil {
			counts[state{modes.Of(me.Service).String(), w.protection()}]++
		}
	}
	for s, count := range counts {
		out(float64(count), s.mode, s.protection)
	}
}

func (dp *Manager) mostEntries() float64 {
	most := 0
	for _, w := range dp.all() {
		most = max(most, partial.Entries(w.Active().Spec.Sides))
	}
	return float64(most)
}

// policyLag returns the age of the oldest change that a workload has not applied.
func (dp *Manager) policyLag() float64 {
	oldest := time.Duration(0)
	for _, w := range dp.all() {
		oldest = max(oldest, w.lag())
	}
	return oldest.Seconds()
}

func (dp *Manager) dnsBacklog() float64 {
	longest := time.Duration(0)
	for _, w := range dp.all() {
		longest = max(longest, w.names.Backlog())
	}
	return longest.Seconds()
}

// Collectors returns the metrics of the component.
func (dp *Manager) Collectors() []prometheus.Collector {
	return append(dp.fillCollectors(),
		dp.metrics.updates,
		telemetry.Gauge("bulkhead_workloads", "Workloads of this node, by mode and protection: guarded (rules inside, guards outside), "+
			"unguarded (an interface has no guard), pending (no rules yet), failed (the rules do not match policy).",
			dp.readWorkloads, "mode", "protection"),
		telemetry.Gauge("bulkhead_workload_entries_max", "Highest number of entries (peer, protocol, port) in one workload.",
			telemetry.Single(dp.mostEntries)),
		telemetry.Gauge("bulkhead_workload_entries_limit", "Limit of entries for one workload: maxEntries in the configuration.",
			telemetry.Single(func() int { return dp.cfg.MaxEntries })),
		telemetry.Gauge("bulkhead_policy_lag_seconds", "Age of the oldest change that a workload has not applied yet; 0 if there is none.",
			telemetry.Single(dp.policyLag)),
		telemetry.Gauge("bulkhead_dns_backlog_seconds",
			"Longest time for which DNS responses to one workload have been waiting for the daemon without a break; 0 if none waits.",
			telemetry.Single(dp.dnsBacklog)),
		telemetry.Counter("bulkhead_nftables_transactions_total", "Committed rule changes.",
			telemetry.Single(dp.metrics.transactions.Load)),
		telemetry.Counter("bulkhead_flow_log_records_total", "Messages read from the flow log of the kernel.",
			telemetry.Single(func() uint64 { return dp.Counters().Records })),
		telemetry.Counter("bulkhead_flow_log_rejected_total", "Flow log messages that were forged or malformed.",
			dp.readRejected, "reason"),
	)
}

func (dp *Manager) readRejected(out telemetry.Emit) {
	n := dp.Counters()
	out(float64(n.Forged), "forged")
	out(float64(n.Malformed), "malformed")
}
