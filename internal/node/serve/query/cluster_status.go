package query

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/api/server"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/protection"
)

// Status returns a summary of the nodes in scope. If that is more than one, it is the status of this node with the
// totals and problems of all.
func (q *Service) Status(ctx context.Context) (api.Status, error) {
	scope := q.Hub.Scope(ctx)
	var table *state.Table
	// The two queries run concurrently, so that an unresponsive node costs one timeout instead of two.
	var surveyed sync.WaitGroup
	defer surveyed.Wait()
	inScope := func(node string) bool { return scope.Node == api.AllNodes || scope.Node == node }
	surveyed.Go(func() { table, _ = q.Protection.Nodes(ctx, inScope) })
	var nodes []api.Status
	offsets := map[string]time.Duration{}
	coverage, err := q.calls.status.Gather(ctx, scope.Node, struct{}{}, func(node string, s api.Status) {
		s.Node = node
		if !s.Time.IsZero() {
			offsets[node] = s.Time.Sub(q.Now())
		}
		nodes = append(nodes, s)
	})
	if err != nil {
		return api.Status{}, err
	}
	scope.Report(coverage)
	out := nodes[0]
	if len(nodes)+len(coverage.Missing) > 1 {
		out = mergeStatus(q.Config.Node, nodes)
		out.Edges = len(q.Observer.Edges())
		out.Missing = coverage.Missing
		out.Down = q.Outage.Down(coverage.Missing)
	}
	out.Expiring = slices.Concat(out.Expiring, out.Quarantines)
	surveyed.Wait()
	out.Protection = protection.Count(table, scope.Node)
	q.addClusterWarnings(&out, slices.Concat(clockWarnings(offsets), enforcedNowhere(q.Desired.Snapshot())))
	if c, called := server.CallerOf(ctx); called {
		out.Role = c.Role.String()
	}
	return out, nil
}

// addClusterWarnings groups the warnings of a status and adds those about the whole cluster. It also adds the latter to
// the row of this node, where bulkhead doctor reads them.
func (q *Service) addClusterWarnings(s *api.Status, warnings []string) {
	grouped := apirow.GroupWarnings(apirow.WarningsOf(s.OfNode()))
	s.SetWarnings(append(grouped, apirow.PlainWarnings(warnings)...))
	i := slices.IndexFunc(s.Nodes, func(n api.NodeStatus) bool { return n.Node == q.Config.Node })
	if i < 0 {
		return
	}
	self := &s.Nodes[i]
	self.Warnings = slices.Concat(self.Warnings, warnings)
	self.WarningDetails = slices.Concat(self.WarningDetails, apirow.PlainWarnings(warnings))
}

// maxClockOffset is how far clocks may differ without a warning. It exceeds the time that a response can take.
const maxClockOffset = 30 * time.Second

// clockWarnings names the nodes whose clocks differ from the median.
func clockWarnings(offsets map[string]time.Duration) (out []string) {
	nodes := slices.SortedFunc(maps.Keys(offsets), func(a, b string) int { return cmp.Compare(offsets[a], offsets[b]) })
	if len(nodes) < 2 {
		return nil
	}
	median := nodes[(len(nodes)-1)/2]
	for _, node := range nodes {
		d := offsets[node] - offsets[median]
		direction := "ahead of"
		if d < 0 {
			direction = "behind"
		}
		if d.Abs() > maxClockOffset && len(out) < state.MaxReported {
			out = append(out, fmt.Sprintf("the clock of %s is %s %s that of %s, so concurrent changes may be ordered wrongly; "+
				"synchronize the clocks", node, d.Abs().Round(time.Second), direction, median))
		}
	}
	return out
}

// mergeStatus combines the status of nodes, which include self.
func mergeStatus(self string, nodes []api.Status) api.Status {
	slices.SortFunc(nodes, func(a, b api.Status) int { return cmp.Compare(a.Node, b.Node) })
	out := nodes[slices.IndexFunc(nodes, func(s api.Status) bool { return s.Node == self })]
	out.Nodes = nil
	out.Workloads = 0
	out.Counters = api.Counters{}
	out.Unprotected = nil
	out.Degraded = nil
	out.FailingStarts = nil
	for _, s := range nodes {
		out.Nodes = append(out.Nodes, s.OfNode())
		out.Workloads += s.Workloads
		addCounters(&out.Counters, s.Counters)
		out.Degraded = append(out.Degraded, s.Degraded...)
		out.FailingStarts = append(out.FailingStarts, s.FailingStarts...)
		out.Pending = cmp.Or(out.Pending, s.Pending)
		out.Emergency = cmp.Or(out.Emergency, s.Emergency)
		for _, u := range s.Unprotected {
			u.Node = s.Node
			out.Unprotected = append(out.Unprotected, u)
		}
	}
	out.SetWarnings(mergeWarnings(nodes))
	out.PolicyErrors = mergeLines(nodes, func(s api.Status) []string { return s.PolicyErrors })
	out.Quarantines = mergeLines(nodes, func(s api.Status) []string { return s.Quarantines })
	out.Expiring = mergeLines(nodes, func(s api.Status) []string { return s.Expiring })
	if out.Kubernetes != nil {
		k := *out.Kubernetes
		k.Missing = mergeLines(nodes, func(s api.Status) []string { return cmp.Or(s.Kubernetes, &api.Kubernetes{}).Missing })
		k.Wrong = mergeLines(nodes, func(s api.Status) []string { return cmp.Or(s.Kubernetes, &api.Kubernetes{}).Wrong })
		out.Kubernetes = &k
	}
	return out
}

// mergeWarnings is [mergeLines] for warnings with their details.
func mergeWarnings(nodes []api.Status) (out []api.Warning) {
	listed := map[string]bool{}
	for _, s := range nodes {
		for _, w := range apirow.WarningsOf(s.OfNode()) {
			if !listed[w.Text] {
				listed[w.Text] = true
				out = append(out, w)
			}
		}
	}
	// mergeLines lists the same texts in the same order, with the names of their nodes.
	for i, line := range mergeLines(nodes, func(s api.Status) []string { return s.Warnings }) {
		out[i].Text = line
	}
	return out
}

// mergeLines lists each distinct line once, in order of appearance. A line that not all nodes report starts with the
// names of those that do.
func mergeLines(nodes []api.Status, linesOf func(api.Status) []string) []string {
	var lines []string
	reporters := map[string][]string{}
	for _, s := range nodes {
		for _, line := range linesOf(s) {
			if reporters[line] == nil {
				lines = append(lines, line)
			}
			reporters[line] = append(reporters[line], s.Node)
		}
	}
	for i, line := range lines {
		if names := slices.Compact(reporters[line]); len(names) < len(nodes) {
			lines[i] = apirow.FirstNames(names) + ": " + line
		}
	}
	return lines
}

func addCounters(sum *api.Counters, c api.Counters) {
	sum.Records += c.Records
	sum.Lost += c.Lost
	sum.Malformed += c.Malformed
	sum.Forged += c.Forged
	sum.Overflow += c.Overflow
	sum.Denied += c.Denied
	sum.WouldDeny += c.WouldDeny
	sum.DeniedLookups += c.DeniedLookups
	sum.WouldDenyLookups += c.WouldDenyLookups
	sum.Alerts += c.Alerts
	sum.Transactions += c.Transactions
}
