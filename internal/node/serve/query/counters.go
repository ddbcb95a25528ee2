package query

import (
	"context"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/learned"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// edgeCounters are the counts of one node for an edge.
type edgeCounters struct {
	flow.Key
	First, Last        time.Time
	AtClient, AtServer flow.Tally `json:",omitzero"`
}

func (q *Service) localCounters(context.Context, struct{}) ([]edgeCounters, error) {
	edges := q.Observer.Graph.Edges()
	out := make([]edgeCounters, len(edges))
	for i, e := range edges {
		out[i] = edgeCounters{e.Key, e.First, e.Last, e.AtClient, e.AtServer}
	}
	return out, nil
}

// currentEdges returns the edges of the nodes in scope with their current counters, which gossip does not carry. A
// connection that two nodes report counts once.
func (q *Service) currentEdges(ctx context.Context) ([]flow.Edge, error) {
	graph := flow.NewGraph(learned.ClusterLimits)
	err := q.calls.counters.Scoped(ctx, struct{}{}, func(_ string, list []edgeCounters) {
		edges := make([]flow.Edge, len(list))
		for i, c := range list {
			edges[i] = flow.Edge{Key: c.Key, First: c.First, Last: c.Last, AtClient: c.AtClient, AtServer: c.AtServer}
		}
		graph.Restore(edges)
	})
	return slices.DeleteFunc(graph.Edges(), func(e flow.Edge) bool { return e.Unanswered() || e.Last.IsZero() }), err
}

// updateLastUse asks all nodes when they last saw each edge. It returns a gap for each node that does not answer,
// unless its absence is known.
func (q *Service) updateLastUse(ctx context.Context, edges []flow.Edge, known state.Absences) (gaps []string) {
	byKey := map[flow.Key]*flow.Edge{}
	for i := range edges {
		byKey[edges[i].Key] = &edges[i]
	}
	coverage, err := q.calls.counters.Gather(ctx, api.AllNodes, struct{}{}, func(_ string, list []edgeCounters) {
		for _, c := range list {
			if e := byKey[c.Key]; e != nil {
				e.Last = ordered.Later(e.Last, c.Last)
			}
		}
	})
	if err != nil {
		return []string{"the last use of calls is unknown: " + err.Error()}
	}
	for _, m := range coverage.Missing {
		isKnown := slices.ContainsFunc(known, func(a state.Absence) bool { return a.Node == m.Node })
		if !m.Idle && !isKnown {
			gaps = append(gaps, "the last use of calls on node "+m.Node+" is unknown: "+m.Reason)
		}
	}
	return gaps
}
