package flow

import (
	"slices"
	"time"
)

const (
	// evictAfter is how long an edge must be unused before it can be evicted from a full graph. It covers a monthly
	// job.
	evictAfter = 40 * 24 * time.Hour
	// evictShare sets the batch size of an eviction: 1/evictShare of the limit. Batches keep the
	// search for stale edges infrequent.
	evictShare = 64
	// evictPause is how long to wait before searching again after a search found nothing to evict.
	evictPause = time.Minute
)

// Forget removes the edges that match, and returns their keys. match must not call the graph, nor retain an
// edge that it does not match.
func (g *Graph) Forget(match func(*Edge) bool) map[Key]bool {
	removed := map[Key]bool{}
	g.mu.Lock()
	defer g.mu.Unlock()
	for k, e := range g.edges {
		if match(&e.Edge) {
			g.forgetLocked(k)
			removed[k] = true
		}
	}
	g.news += uint64(len(removed))
	return removed
}

// makeRoomLocked evicts the least recently used stale edges if adding k would exceed a limit. Edges
// with a decision are kept.
func (g *Graph) makeRoomLocked(k Key, now time.Time) {
	account := accountOf(k)
	limit := g.lim.Edges
	accountFull := g.clients[account] >= g.lim.PerClient
	if !accountFull && len(g.edges) < limit {
		return
	}
	lastFailure := &g.lastFailedEviction
	if accountFull {
		limit = g.lim.PerClient
		lastFailure = &g.lastFailedClientEviction
	}
	if lastFailure.Sub(now).Abs() < evictPause {
		return
	}
	var stale []*graphEntry
	for _, n := range g.edges {
		if accountFull && accountOf(n.Key) != account {
			continue
		}
		if n.Decision.At.IsZero() && n.Last.After(minValidTime) && now.Sub(n.Last) > evictAfter {
			stale = append(stale, n)
		}
	}
	if len(stale) == 0 {
		*lastFailure = now
	}
	slices.SortFunc(stale, func(a, b *graphEntry) int { return a.Last.Compare(b.Last) })
	for _, n := range stale[:min(len(stale), 1+limit/evictShare)] {
		g.forgetLocked(n.Key)
	}
}

// Saturated reports whether the graph is at or near its limit, so that edges may have been evicted or refused.
func (g *Graph) Saturated() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.edges) >= g.lim.Edges-g.lim.Edges/evictShare
}

// Merge adds another copy of the same edge. It keeps the larger value of each count, so merging is
// idempotent.
func (e *Edge) Merge(o *Edge) {
	client := e.AtClient.larger(o.AtClient)
	server := e.AtServer.larger(o.AtServer)
	e.merge(o, Limits{}.withDefaults())
	e.AtClient = client
	e.AtServer = server
}

// Forget removes the known edges that match, and returns their keys.
func (b *Baseline) Forget(match func(Known) bool) (removed []Key) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for k, e := range b.known {
		if !match(*e) {
			continue
		}
		removed = append(removed, k)
		delete(b.known, k)
		delete(b.dirty, k)
		account := accountOf(k)
		b.clients[account]--
		if b.clients[account] == 0 {
			delete(b.clients, account)
		}
	}
	return removed
}
