package query

import (
	"cmp"
	"context"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/api/server"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
)

// Status returns a summary of the nodes in scope. If that is more than one, it is the status of this node with the
// totals and problems of all.
func (q *Service) Status(ctx context.Context) (api.Status, error) {
	scope := q.hub.Scope(ctx)
	var nodes []api.Status
	coverage, err := q.calls.status.Gather(ctx, scope.Node, struct{}{}, func(node string, s api.Status) {
		s.Node = node
		nodes = append(nodes, s)
	})
	if err != nil {
		return api.Status{}, err
	}
	scope.Report(coverage)
	out := nodes[0]
	if len(nodes)+len(coverage.Missing) > 1 {
		out = mergeStatus(q.cfg.Node, nodes)
		out.Edges, out.Missing = len(q.observer.Edges()), coverage.Missing
	}
	if c, called := server.CallerOf(ctx); called {
		out.Role = c.Role.String()
	}
	return out, nil
}

// mergeStatus combines the status of nodes, which include self.
func mergeStatus(self string, nodes []api.Status) api.Status {
	slices.SortFunc(nodes, func(a, b api.Status) int { return cmp.Compare(a.Node, b.Node) })
	out := nodes[slices.IndexFunc(nodes, func(s api.Status) bool { return s.Node == self })]
	out.Nodes, out.Workloads, out.Counters, out.Unprotected, out.Degraded = nil, 0, api.Counters{}, nil, nil
	for _, s := range nodes {
		out.Nodes = append(out.Nodes, s.OfNode())
		out.Workloads += s.Workloads
		addCounters(&out.Counters, s.Counters)
		out.Degraded = append(out.Degraded, s.Degraded...)
		out.Pending, out.Emergency = cmp.Or(out.Pending, s.Pending), cmp.Or(out.Emergency, s.Emergency)
		for _, u := range s.Unprotected {
			u.Node = s.Node
			out.Unprotected = append(out.Unprotected, u)
		}
	}
	out.Warnings = mergeLines(nodes, func(s api.Status) []string { return s.Warnings })
	out.PolicyErrors = mergeLines(nodes, func(s api.Status) []string { return s.PolicyErrors })
	out.Expiring = mergeLines(nodes, func(s api.Status) []string { return s.Expiring })
	if out.Kubernetes != nil {
		k := *out.Kubernetes
		k.Missing = mergeLines(nodes, func(s api.Status) []string { return cmp.Or(s.Kubernetes, &api.Kubernetes{}).Missing })
		k.Wrong = mergeLines(nodes, func(s api.Status) []string { return cmp.Or(s.Kubernetes, &api.Kubernetes{}).Wrong })
		out.Kubernetes = &k
	}
	return out
}

// mergeLines lists each distinct line once. A line that not all nodes report starts with the names of those that do.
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
	sum.Alerts += c.Alerts
	sum.Transactions += c.Transactions
}
