package learned

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/flow"
)

// liftedHolds has the holds that a review has ended. Only the local graph can record that: the archive, and the edges
// of a node that is down, keep the holds that they had.
type liftedHolds map[flow.Key]flow.Hold

// SetHolds stores the result of a review of [Store.UnreviewedEdges]. It returns the local edges that have become
// suspicious and have no decision.
func (s *Store) SetHolds(reviewed []flow.Edge, holds map[flow.Key]flow.Hold) (news []flow.Edge) {
	lifted := liftedHolds{}
	for i := range reviewed {
		if e := &reviewed[i]; e.Held != "" && holds[e.Key].Reason == "" {
			lifted[e.Key] = e.Hold()
		}
	}
	s.lifted.Store(&lifted)
	return s.Graph.SetHolds(holds)
}

// removeFrom returns edges without the lifted holds. It does not modify its argument.
func (l *liftedHolds) removeFrom(edges []flow.Edge) []flow.Edge {
	if l == nil || len(*l) == 0 {
		return edges
	}
	out, copied := edges, false // most lists have no such edge, and need no copy
	for i := range edges {
		if e := &edges[i]; e.Held == "" || e.Hold() != (*l)[e.Key] {
			continue
		}
		if !copied {
			out, copied = slices.Clone(edges), true
		}
		out[i].SetHold(flow.Hold{})
	}
	return out
}
