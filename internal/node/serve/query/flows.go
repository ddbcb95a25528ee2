package query

import (
	"context"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/feed"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
)

const (
	// maxFlows limits the merged flows of several nodes. The newest are kept.
	maxFlows = 20_000
	// flowPoll is the pause between two queries for the new flows of other nodes.
	flowPoll = time.Second
)

// flowsRequest asks for the newest flows or, with After, for those that followed an earlier response.
type flowsRequest struct {
	Query api.FlowQuery
	After *feed.Cursor
}

type flowsResponse struct {
	Flows []api.Flow
	End   feed.Cursor
}

func (q *Service) localFlows(_ context.Context, r flowsRequest) (flowsResponse, error) {
	flows, end := q.Observer.Flows(r.Query, r.After)
	return flowsResponse{Flows: flows, End: end}, nil
}

// mergedFlows keeps the newest flows of several nodes.
type mergedFlows struct {
	limit int
	list  []api.Flow
}

func (m *mergedFlows) add(node string, flows []api.Flow) {
	for _, f := range flows {
		f.Node = node
		m.list = append(m.list, f)
	}
	if len(m.list) == len(flows) {
		return // the flows of a single node are already in order
	}
	slices.SortStableFunc(m.list, func(a, b api.Flow) int { return a.Time.Compare(b.Time) })
	limit := maxFlows
	if m.limit > 0 {
		limit = min(limit, m.limit)
	}
	m.list = slices.Delete(m.list, 0, max(0, len(m.list)-limit))
}

// Flows returns the recent flows of the nodes in scope, newest last.
func (q *Service) Flows(ctx context.Context, query api.FlowQuery) ([]api.Flow, error) {
	m := mergedFlows{limit: query.Limit, list: []api.Flow{}}
	err := q.calls.flows.Scoped(ctx, flowsRequest{Query: query}, func(node string, r flowsResponse) { m.add(node, r.Flows) })
	return m.list, err
}

// FollowFlows streams the matching flows of the nodes in scope until ctx ends.
func (q *Service) FollowFlows(ctx context.Context, query api.FlowQuery, send func(api.Flow) error) error {
	scope := q.Hub.Scope(ctx)
	standalone := scope.Node == api.AllNodes && q.Cluster == nil && q.Hub.Alone()
	if scope.Node == q.Config.Node || standalone {
		return q.Observer.FollowFlows(ctx, query, func(f api.Flow) error {
			f.Node = q.Config.Node
			return send(f)
		})
	}
	cursors := map[string]*feed.Cursor{} // by node
	var reported api.Coverage
	past := query.Limit
	for ctx.Err() == nil {
		flows, coverage, err := q.pollFlows(ctx, scope.Node, query, past, cursors)
		past = 0 // only the first poll returns past flows
		if err != nil && ctx.Err() == nil {
			return err
		}
		if !coverage.Equal(reported) {
			reported = coverage
			scope.Report(coverage)
		}
		if err := feed.SendPaced(ctx, flows, send); err != nil {
			return err
		}
		routine.Sleep(ctx, flowPoll)
	}
	return nil
}

// pollFlows returns the flows after the cursors, and advances them. For a node that has no cursor yet, it returns
// the newest flows instead, at most past of them.
func (q *Service) pollFlows(ctx context.Context, nodes string, query api.FlowQuery, past int,
	cursors map[string]*feed.Cursor) ([]api.Flow, api.Coverage, error) {
	m := mergedFlows{limit: past}
	request := func(node string) flowsRequest {
		r := flowsRequest{Query: query, After: cursors[node]}
		r.Query.Limit = 0
		if r.After == nil {
			r.Query.Limit = max(past, 1) // a limit of 0 would return all flows
		}
		return r
	}
	coverage, err := q.calls.flows.GatherEach(ctx, nodes, request, func(node string, r flowsResponse) {
		if cursors[node] != nil || past > 0 { // otherwise the request only fetched the cursor
			m.add(node, r.Flows)
		}
		cursors[node] = &r.End
	})
	return m.list, coverage, err
}
