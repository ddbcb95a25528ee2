package flow

import (
	"maps"
	"slices"
)

// Edges returns a copy of all edges, sorted by Key.
func (g *Graph) Edges() []Edge {
	g.mu.Lock()
	entries := slices.AppendSeq(make([]*graphEntry, 0, len(g.edges)), maps.Values(g.edges))
	g.mu.Unlock()
	slices.SortFunc(entries, func(a, b *graphEntry) int { return a.Key.Compare(b.Key) }) // keys never change, so sorting needs no lock
	out := make([]Edge, len(entries))
	g.mu.Lock()
	defer g.mu.Unlock()
	for i, n := range entries {
		out[i] = n.clone()
	}
	return out
}

// Edge returns a copy of one edge. The key of an outside address also finds the edge that it was merged into.
func (g *Graph) Edge(k Key) (Edge, bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if n := g.findLocked(k); n != nil {
		return n.clone(), true
	}
	return Edge{}, false
}

// findLocked returns the edge with key k or the edge that it was merged into, or nil.
func (g *Graph) findLocked(k Key) *graphEntry {
	if n := g.edges[k]; n != nil {
		return n
	}
	return g.edges[k.Wide()]
}
