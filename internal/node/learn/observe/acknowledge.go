package observe

import (
	"context"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// Acknowledge marks the blocked edges that match, so that they are not listed until they occur again. It first collects
// the counters of all nodes, because an attempt that is counted later would look like a new one.
func (ob *Observer) Acknowledge(ctx context.Context, matches func(*flow.Edge) bool) {
	edges := ob.Evidence(ctx).Edges
	now := ob.now().UTC()
	for i := range edges {
		e := &edges[i]
		if e.Denied() == 0 || !matches(e) {
			continue
		}
		stored := ob.Graph.Acknowledge(e, ordered.Later(now, e.Last)) // the clock of another node may be ahead
		if !stored {
			ob.log.Warn("call stays in review", "reason", "the graph is full", "edge", e.Key.String())
		}
	}
	ob.markDirty()
	ob.shareNow()
}

// followAcknowledgement copies the acknowledgement of an edge to this node's own record of that edge. This node then shares
// the edge again as soon as the call recurs, and the acknowledgement outlasts the node on which the user gave it.
func (ob *Observer) followAcknowledgement(e *flow.Edge) {
	if e.Acknowledged.IsZero() {
		return
	}
	if own, known := ob.Graph.Edge(e.Key); known && own.Acknowledged.Before(e.Acknowledged) {
		ob.Graph.Acknowledge(e, e.Acknowledged)
		ob.markDirty()
	}
}
