package query

import (
	"context"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/past"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// RecordedGraph returns the graph that the nodes recorded for a time. Its notes name the gaps.
func (q *Service) RecordedGraph(ctx context.Context, at time.Time) (api.Graph, error) {
	out, err := past.GraphAt(ctx, q.Records, ordered.Earlier(at, q.Now()).Truncate(time.Millisecond))
	markDisplayNames(out.Nodes, q.Index.View())
	return out, err
}

// GraphAt returns the edges that were known at a time, evaluated against the stored policies and modes of that time.
// Kubernetes objects have no stored versions, so if they may have changed since, modes and verdicts are the recorded ones.
func (q *Service) GraphAt(ctx context.Context, at time.Time) (api.Graph, error) {
	then, notes, err := q.Desired.StateAt(at)
	if err != nil {
		return api.Graph{}, err
	}
	out := q.graphOf(q.Observer.Edges(), then)
	out.Edges = slices.DeleteFunc(out.Edges, func(e api.Edge) bool { return e.First.After(at) })
	out.Generation, out.Notes = &then.Generation, notes
	if q.Kubernetes == nil || q.sameObjectsSince(ctx, at) {
		return out, nil
	}

	recorded, err := q.RecordedGraph(ctx, at)
	return past.WithRecorded(out, recorded), err
}

// sameObjectsSince reports whether the history shows that no Kubernetes object has changed since a time.
func (q *Service) sameObjectsSince(ctx context.Context, at time.Time) bool {
	page, err := q.History.Read(ctx, api.RecordQuery{Kind: api.RecordChanges, Since: ordered.Earlier(at, q.Now())})
	ofObjects := func(c api.RecordedChange) bool { return c.Number >= policyhistory.FirstObjectChange }
	recorded := !at.Before(q.History.Progress().Began) // a node that has joined a cluster reports no gap before that
	return err == nil && recorded && page.Next.IsZero() && len(page.Gaps) == 0 && !slices.ContainsFunc(page.Changes, ofObjects)
}
