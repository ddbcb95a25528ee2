package query

import (
	"context"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/history"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

const (
	// minNodePage is the smallest number of rows that one node of many contributes to a page.
	minNodePage = 200
	// freshCounters limits the wait for the current counters, which a busy workload may delay.
	freshCounters = 2 * time.Second
)

// registerRecords registers the call for the history. A node of an earlier release contributes its recent flows instead.
func (q *Service) registerRecords() {
	q.records = fanout.Register(q.Hub, "records", q.localRecords)
	ask := q.records.Ask
	q.records.Ask = func(ctx context.Context, node string, query api.RecordQuery) (api.Records, error) {
		out, err := ask(ctx, node, query)
		if err == nil || query.Kind != api.RecordCalls || ctx.Err() != nil || api.HasCode(err, api.NotReady) {
			return out, err
		}
		return q.recentFlows(ctx, node, query)
	}
}

func (q *Service) localRecords(ctx context.Context, query api.RecordQuery) (api.Records, error) {
	if query.Sum {
		return q.localSums(ctx, query)
	}
	if query.Kind != api.RecordCalls {
		return q.History.Read(ctx, query)
	}
	if q.Config.History.Days == 0 {
		return q.recentFlows(ctx, q.Config.Node, query)
	}

	if query.Page.IsZero() && (query.Until.IsZero() || q.Now().Sub(query.Until) < time.Minute) {
		wait, cancel := context.WithTimeout(ctx, freshCounters)
		defer cancel()
		_ = q.Dataplane.ReadUsage(wait) // the periodic reading follows
	}
	out, err := q.History.Read(ctx, query)
	out.Calls = q.Observer.WithAppProtocols(out.Calls)
	return out, err
}

// recentFlows answers a query from the flows that a node has in memory. The whole period is a gap.
func (q *Service) recentFlows(ctx context.Context, node string, query api.RecordQuery) (out api.Records, err error) {
	filter, err := q.History.Filter(query)
	if err != nil {
		return out, err
	}
	recent, err := q.calls.flows.Ask(ctx, node, flowsRequest{})
	for _, f := range recent.Flows {
		f.Node, f.Last = node, f.Time
		if filter.Call(&f) {
			out.Calls = append(out.Calls, f)
		}
	}
	out.Gaps = []api.Gap{{Time: query.Since, Last: ordered.Earlier(filter.Until, q.Now()), Node: node, Reason: api.GapUnrecorded}}
	return out, err
}

// Records returns a page of the history of the nodes in scope.
func (q *Service) Records(ctx context.Context, query api.RecordQuery) (out api.Records, err error) {
	filter, err := q.History.Filter(query)
	if err != nil {
		return out, err
	}
	if query.Sum || query.Removed {
		return q.sums(ctx, query, filter)
	}
	calls := history.NewPage(filter.RecordQuery, func(f *api.Flow) time.Time { return f.Time })
	changes := history.NewPage(filter.RecordQuery, func(c *api.RecordedChange) time.Time { return c.Time })
	periods := history.NewPage(filter.RecordQuery, func(p *api.ProtectionPeriod) time.Time { return p.Time })

	// The page ends where the first node's does, so large pages of many nodes would be read in vain.
	if nodes, _ := q.Hub.Nodes(); query.Kind == api.RecordCalls && q.Hub.Scope(ctx).Node == api.AllNodes {
		query.Limit = min(filter.Limit, max(2*filter.Limit/len(nodes), minNodePage))
	}
	merge := func(r api.Records) {
		calls.Merge(r.Calls, r.Next)
		periods.Merge(r.Protection, r.Next)
		if query.Kind == api.RecordChanges {
			changes.Merge(r.Changes, r.Next)
		} else {
			out.Changes = append(out.Changes, r.Changes...)
		}
	}
	oldest := map[string]time.Time{}
	err = q.records.Scoped(ctx, query, func(node string, r api.Records) {
		merge(r)
		out.Gaps, oldest[node] = append(out.Gaps, r.Gaps...), r.Oldest
	})

	scope := q.Hub.Scope(ctx)
	lost := q.readLost(ctx, filter, scope.Node, oldest)
	if err != nil && q.isRemoved(scope.Node, lost) {
		err = nil
		scope.Report(api.Coverage{Answered: 1})
	}
	merge(lost.Records)
	if query.Kind == api.RecordProtection {
		lost.addPeriods(periods)
	}

	switch query.Kind {
	case api.RecordCalls:
		out.Calls, out.Next = calls.Rows()
		slices.SortFunc(out.Changes, func(a, b api.RecordedChange) int { return a.Time.Compare(b.Time) })
	case api.RecordChanges:
		out.Changes, out.Next = changes.Rows()
	case api.RecordProtection:
		out.Protection, out.Next = periods.Rows()
	}
	out.Gaps = history.MergeGaps(q.gapsWith(lost, out.Gaps))
	out.Removed = q.removedIn(out)
	return out, err
}

// ObjectHistory returns the changes in the Kubernetes API: those that can be rolled back, and then the recorded earlier ones.
func (q *Service) ObjectHistory(ctx context.Context) (api.ObjectHistory, error) {
	out := q.Kubernetes.ObjectHistory(ctx)
	if q.Kubernetes == nil {
		return out, nil
	}

	// A rollback must work while the disk of the history does not.
	ctx, cancel := context.WithTimeout(ctx, fanout.Deadline/2)
	defer cancel()
	recorded, err := q.History.Read(ctx, api.RecordQuery{Kind: api.RecordChanges, Newest: true, Texts: true})
	if err != nil {
		q.Log.Warn("recorded changes not read", "err", err)
	}
	out = policyhistory.WithPeerChanges(policyhistory.WithRecorded(out, recorded.Changes), q.Kubernetes.RetainedChanges())
	return q.Kubernetes.AgreeOnNumbers(out), nil
}
