package flow

import "slices"

// shape summarizes the properties of an edge that [Holds] depends on, except for times. Repeated
// traffic does not change them.
type shape struct {
	clients, vips, names             int
	more, early, allowed, unanswered bool
	waived, requested                bool
	atClient, atServer               bool // that end has reported an allowed connection
}

func (e *Edge) shape() shape {
	return shape{
		clients:    len(e.Clients.Items),
		vips:       len(e.VIPs.Items),
		names:      len(e.Names.Items),
		more:       e.Clients.More,
		early:      e.Early || e.Adopted,
		allowed:    e.Count() > 0,
		unanswered: e.Unanswered(),
		waived:     e.waived(),
		requested:  e.Requested(),
		atClient:   e.AtClient.Allowed > 0,
		atServer:   e.AtServer.Allowed > 0,
	}
}

// News returns a counter that increases whenever an edge changes in a way that may make [Holds] hold it, or another one.
func (g *Graph) News() uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.news
}

// Answered reports whether the server of an edge has accepted a connection.
func (g *Graph) Answered(k Key) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	n := g.findLocked(k)
	return n != nil && n.AtServer.Allowed > 0
}

// SetHolds replaces the set of held edges. It returns the edges that have become suspicious and have no decision.
func (g *Graph) SetHolds(holds map[Key]Hold) (news []Edge) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for k, n := range g.edges {
		hold := holds[k]
		if hold == n.Hold() {
			continue
		}
		wasSuspicious := n.Suspicious()
		n.SetHold(hold)
		g.markDirtyLocked(n)
		if !wasSuspicious && n.Suspicious() && n.Waits() {
			news = append(news, n.clone())
		}
	}
	return news
}

// Decide records a user's decision on an edge, even one that only another node has seen. It returns false if the graph
// has no room for the edge.
func (g *Graph) Decide(k Key, d Decision) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	n := g.edges[k]
	if n == nil {
		n, _ = g.createLocked(k, true) // like a request, the edge must not be merged with those of other outside hosts
	}
	if n == nil {
		return false
	}
	n.Decision = d
	g.news++
	g.markDirtyLocked(n)
	return true
}

// forgetClosedLocked removes one attempt at a closed port from an account that has reached its
// limit, so that the legitimate edges of a scanned or scanning service are still learned.
func (g *Graph) forgetClosedLocked(account End) {
	list := g.closed[account]
	for len(list) > 0 {
		k := list[len(list)-1]
		list = list[:len(list)-1]
		if n := g.edges[k]; n != nil && n.Unanswered() {
			g.forgetLocked(k)
			break
		}
	}
	g.closed[account] = list
	if len(list) == 0 {
		delete(g.closed, account)
	}
}

// Full returns the clients that have reached Limits.PerClient, sorted.
func (g *Graph) Full() []End {
	g.mu.Lock()
	defer g.mu.Unlock()
	var out []End
	for client, n := range g.clients {
		if n >= g.lim.PerClient {
			out = append(out, client)
		}
	}
	slices.SortFunc(out, End.Compare)
	return out
}
