package learned

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/flow"
)

// holdChanges has the holds that a review has begun, changed or ended. Only the local graph can record that: the archive, and the
// edges of a node that is down or has not reviewed them yet, keep the holds that they had.
type holdChanges map[flow.Key]holdChange

type holdChange struct{ from, to flow.Hold }

// SetHolds stores the result of a review of [Store.UnreviewedEdges]. It returns the local edges that have become
// suspicious and have no decision.
func (s *Store) SetHolds(reviewed []flow.Edge, holds map[flow.Key]flow.Hold) (newlyHeld []flow.Edge) {
	changes := holdChanges{}
	for i := range reviewed {
		if e := &reviewed[i]; e.Hold() != holds[e.Key] {
			changes[e.Key] = holdChange{e.Hold(), holds[e.Key]}
		}
	}
	s.holds.Store(&changes)
	return s.Graph.SetHolds(holds)
}

// applyTo returns edges with the changed holds. It does not modify its argument.
func (c *holdChanges) applyTo(edges []flow.Edge) []flow.Edge {
	if c == nil || len(*c) == 0 {
		return edges
	}
	out, copied := edges, false // most lists have no such edge, and need no copy
	for i := range edges {
		change, found := (*c)[edges[i].Key]
		if !found || edges[i].Hold() != change.from {
			continue
		}
		if !copied {
			out, copied = slices.Clone(edges), true
		}
		out[i].SetHold(change.to)
	}
	return out
}
