// Package protection asks the nodes which rules are active, and combines their answers with the desired state. Every
// output that calls a workload protected uses the resulting [state.Table].
//
// Each node reports the mode and a hash of the policies from which each workload's rules were compiled. A workload is
// enforced only if that report matches the desired state.
package protection

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/telemetry"
)

// Survey collects the reports of nodes.
type Survey struct {
	node    string
	desired *desired.State
	hub     *fanout.Hub
	report  *fanout.Call[struct{}, state.Report]
	local   func() state.Report
	silent  silentNodes
}

// New creates the Survey. Call Connect before using it.
func New(node string, desired *desired.State, hub *fanout.Hub) *Survey {
	s := &Survey{node: node, desired: desired, hub: hub}
	s.report = fanout.Reusing(fanout.Register(hub, "protection", func(context.Context, struct{}) (state.Report, error) { return s.local(), nil }))
	return s
}

// Connect sets the function that reports the rules of this node.
func (s *Survey) Connect(local func() state.Report) { s.local = local }

// All asks all nodes. It also returns those that did not answer.
func (s *Survey) All(ctx context.Context) (*state.Table, []api.MissingNode) {
	return s.Nodes(ctx, func(string) bool { return true })
}

// Nodes is like All, but the table is valid only for the workloads of the selected nodes.
func (s *Survey) Nodes(ctx context.Context, selected func(node string) bool) (*state.Table, []api.MissingNode) {
	began := time.Now()
	reports, missing := s.gather(ctx, selected)
	table := state.NewTable(s.desired.Snapshot(), reports)
	if _, reuses := api.ReportsSince(ctx); !reuses {
		return table, missing
	}

	// A reused report may predate a change of the desired state, or the start of a workload.
	doubted := s.doubtedNodes(table, selected)
	if len(doubted) == 0 {
		return table, missing
	}
	newer, stillMissing := s.gather(api.WithReportsSince(ctx, began), func(node string) bool { return doubted[node] })
	maps.Copy(reports, newer)
	missing = slices.DeleteFunc(missing, func(m api.MissingNode) bool { return doubted[m.Node] })
	coverage := api.Coverage{Missing: append(missing, stillMissing...)}
	coverage.SortMissing()
	return state.NewTable(s.desired.Snapshot(), reports), coverage.Missing
}

// doubtedNodes returns the other live nodes whose reports do not confirm all of their workloads, or have a quarantine,
// which may have ended.
func (s *Survey) doubtedNodes(t *state.Table, selected func(node string) bool) map[string]bool {
	roster := s.hub.Roster()
	doubted := map[string]bool{}
	for _, w := range t.State.View.Workloads {
		node := state.NodeOf(t.State.View, w)
		if node == s.node || doubted[node] || !selected(node) || !state.Runs(w) {
			continue
		}
		_, rules := t.ReportOf(w)
		if roster.Of(node) == fanout.NodePresent && (state.InDoubt(t.Of(w)) || rules.Quarantined()) {
			doubted[node] = true
		}
	}
	return doubted
}

// Reports returns the reports of the selected nodes. That of a node that did not answer has only the reason.
func (s *Survey) Reports(ctx context.Context, selected func(node string) bool) map[string]state.Report {
	reports, _ := s.gather(ctx, selected)
	return reports
}

// Count returns how many running workloads have each status, on one node or on [api.AllNodes].
func Count(t *state.Table, node string) map[string]int {
	out := map[string]int{api.ProtectionEnforced: 0, api.ProtectionOpen: 0, api.ProtectionUnconfirmed: 0, api.ProtectionNone: 0}
	for _, w := range t.State.View.Workloads {
		if (node == api.AllNodes || node == state.NodeOf(t.State.View, w)) && t.Counts(w) {
			out[t.Of(w).Status]++
		}
	}
	return out
}

// Collectors returns the metrics of the component.
func (s *Survey) Collectors() []prometheus.Collector {
	return []prometheus.Collector{
		telemetry.Gauge("bulkhead_workload_protection",
			"Workloads of this node, by protection status: enforced, open (no policy selects it, or its mode "+
				"blocks nothing), unconfirmed (the desired rules are not active yet), unprotected (no rules).",
			s.readProtection, "status"),
	}
}

func (s *Survey) readProtection(out telemetry.Emit) {
	table := state.NewLocalTable(s.desired.Snapshot(), s.local())
	for status, n := range Count(table, s.node) {
		out(float64(n), status)
	}
}
