package flow

import (
	"maps"
	"slices"
)

// Dirty returns the edges that changed since the last call, and the keys of stored edges that were removed, both
// sorted. The caller writes them in one transaction, and passes both to Redo if that fails.
func (g *Graph) Dirty() (changed []Edge, removed []Key) {
	g.mu.Lock()
	defer g.mu.Unlock()
	changed = slices.Grow(changed, len(g.dirty))
	for _, n := range g.dirty {
		n.dirty = false
		if g.edges[n.Key] == n { // otherwise it was removed after it changed
			n.saved = true
			changed = append(changed, n.clone())
		}
	}
	g.dirty = nil
	removed = slices.SortedFunc(maps.Keys(g.removed), Key.Compare)
	clear(g.removed)
	slices.SortFunc(changed, func(a, b Edge) int { return a.Key.Compare(b.Key) })
	return changed, removed
}

// Redo takes a result of [Graph.Dirty] that could not be stored, for example because the disk was
// full, so that the next call of Dirty returns it again.
func (g *Graph) Redo(changed []Edge, removed []Key) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for i := range changed {
		if n := g.edges[changed[i].Key]; n != nil {
			g.markDirtyLocked(n)
		}
	}
	for _, k := range removed {
		if g.edges[k] == nil {
			g.removed[k] = struct{}{}
		}
	}
}

// Restore adds stored edges to the graph. Those beyond a limit are counted as refused, and groups of too many outside
// addresses are merged again.
func (g *Graph) Restore(edges []Edge) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.changes++
	for i := range edges {
		e := &edges[i] // absorb copies its lists
		n := g.restoreLocked(e)
		if n == nil {
			continue
		}
		n.Labelled = n.Labelled || e.Labelled
		n.absorb(e, g.lim)
		if n.Key == e.Key {
			n.saved = true
			continue
		}
		g.removed[e.Key] = struct{}{} // the stored edge is replaced by the merged one
		g.markDirtyLocked(n)
	}
}

// restoreLocked finds or creates the edge that a stored one belongs to. If a limit is reached, it
// counts the edge as refused and returns nil.
func (g *Graph) restoreLocked(e *Edge) *graphEntry {
	n, at := g.entryLocked(e.Key, e.isRequest())
	// A decision or an acknowledgement applies to one host, so the edge must not be merged with those of others.
	if !e.Decision.Modified().IsZero() || !e.Acknowledged.IsZero() {
		n = g.edges[e.Key]
		at = e.Key
	}
	if n == nil {
		n, _ = g.createLocked(at, e.isRequest() || !e.Acknowledged.IsZero())
	}
	if n == nil {
		g.stats.Refused++
	}
	return n
}
