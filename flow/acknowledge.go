package flow

import "time"

// IsAcknowledged reports whether the edge was blocked, and has not occurred since its alert was acknowledged.
func (e *Edge) IsAcknowledged() bool {
	return e.Denied() > 0 && !e.Acknowledged.IsZero() && !e.Last.After(e.Acknowledged)
}

// Acknowledge sets [Edge.Acknowledged] for an edge of any node, unless that is later already. It reports whether the graph
// had room for the edge.
func (g *Graph) Acknowledge(e *Edge, at time.Time) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	n := g.edges[e.Key]
	if n == nil {
		n, _ = g.createLocked(e.Key, true)
		if n == nil { // like a request, it is not merged with those of other outside hosts
			return false
		}
		n.First, n.Last = e.First, e.Last // the copy has no counts, and expires with the original
	}

	if at.After(n.Acknowledged) {
		n.Acknowledged = at
		g.news++
		g.markDirtyLocked(n)
	}
	return true
}
