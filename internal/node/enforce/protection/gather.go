package protection

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
	"github.com/bulkhead-firewall/bulkhead/internal/rpc"
)

const (
	// wait limits how long a node may take to answer before its workloads count as unconfirmed.
	wait = 2 * time.Second
	// After a node has timed out, calls to it wait only briefWait until silentFor has passed. One command or page makes
	// several calls, and each would otherwise be delayed by the full wait.
	briefWait = 200 * time.Millisecond
	silentFor = 30 * time.Second
)

// silentNodes has the time at which each node last timed out. It forgets them after silentFor.
type silentNodes struct {
	mu    sync.Mutex
	since map[string]time.Time
}

// update adds the nodes that timed out and removes those that have answered or expired. The result must not be modified.
func (s *silentNodes) update(missing []api.MissingNode, answered map[string]state.Report) map[string]time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := map[string]time.Time{}
	for node, since := range s.since {
		if _, back := answered[node]; !back && time.Since(since) < silentFor {
			next[node] = since
		}
	}
	for _, m := range missing {
		if m.Reason == rpc.ReasonLate {
			next[m.Node] = time.Now()
		}
	}
	s.since = next
	return next
}

// gather returns a report for each selected node. Silent nodes are asked separately, so that they delay no other.
func (s *Survey) gather(ctx context.Context, selected func(node string) bool) (map[string]state.Report, []api.MissingNode) {
	silent := s.silent.update(nil, nil) // only drops the expired entries
	isSilent := func(node string) bool { return selected(node) && !silent[node].IsZero() }
	isResponsive := func(node string) bool { return selected(node) && silent[node].IsZero() }
	var retried sync.WaitGroup
	var silentReports map[string]state.Report
	var silentCoverage api.Coverage
	if len(silent) > 0 {
		retried.Go(func() { silentReports, silentCoverage = s.query(ctx, isSilent, briefWait) })
	}
	reports, coverage := s.query(ctx, isResponsive, wait)
	retried.Wait()
	maps.Copy(reports, silentReports)
	if ctx.Err() == nil {
		s.silent.update(coverage.Missing, reports)
	}
	coverage.Missing = append(coverage.Missing, silentCoverage.Missing...)
	coverage.SortMissing()
	for _, m := range coverage.Missing {
		reports[m.Node] = state.Report{Missing: m.Reason}
	}
	return reports, coverage.Missing
}

// query returns the reports of the selected nodes that respond within a time limit.
func (s *Survey) query(ctx context.Context, selected func(node string) bool, limit time.Duration) (map[string]state.Report, api.Coverage) {
	ctx = fanout.WithWait(ctx, limit)
	reports := map[string]state.Report{}
	coverage := s.report.GatherSome(ctx, selected, struct{}{}, func(node string, r state.Report) { reports[node] = r })
	return reports, coverage
}
