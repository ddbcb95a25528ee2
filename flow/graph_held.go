package flow

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// shape is what Review looks at of an edge beside its times: what is more of the same changes nothing.
type shape struct {
	clients, vips, names        int
	more, early, ok, unanswered bool
}

func (e *Edge) shape() shape {
	return shape{len(e.Clients.Items), len(e.VIPs.Items), len(e.Names.Items), e.Clients.More, e.Early || e.Adopted, e.Count() > 0, e.Unanswered()}
}

// News counts changes that may change what Review says.
func (g *Graph) News() uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.news
}

// Answered says whether the server's end of an edge was seen to answer.
func (g *Graph) Answered(k Key) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	n := g.edges[k]
	if n == nil {
		n = g.edges[k.Wide()]
	}
	return n != nil && n.AtServer.Allowed > 0
}

// SetHeld marks the edges that Review holds, and no others, and returns those that were not held before
// and wait for a decision.
func (g *Graph) SetHeld(held map[Key]string) (news []Edge) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for k, n := range g.edges {
		reason := held[k]
		if reason == n.Held {
			continue
		}
		before := n.Held
		n.Held = reason
		g.markLocked(n)
		if before == "" && n.Waits() {
			news = append(news, n.clone())
		}
	}
	return news
}

// Decide notes what a person said of an edge, also of one that only another node saw. It says whether there
// was room for that.
func (g *Graph) Decide(k Key, d Decision) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	n := g.edges[k]
	if n == nil {
		if n, _ = g.addLocked(k); n == nil {
			return false
		}
	}
	n.Decision = d
	g.news++
	g.markLocked(n)
	return true
}

// NameHost makes an edge to an address of the world one to a host with a name, which was heard too late for
// its first connections.
func (g *Graph) NameHost(addr Key, name string) {
	if !isOutsideName(name) {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	old := g.edges[addr]
	if old == nil {
		return
	}
	to := addr
	to.Server = End{Kind: identity.World, Name: name}
	old.Names.note(DNSName(name), old.First, g.lim.Names)
	g.renameLocked(addr, to)
	g.news++
}

// forgetClosedLocked makes room for an edge of a client that has too many: an attempt at a closed port gives
// way, so that what a scanned or scanning service honestly does is still learned.
func (g *Graph) forgetClosedLocked(payer End) {
	list := g.closed[payer]
	for len(list) > 0 {
		k := list[len(list)-1]
		list = list[:len(list)-1]
		if n := g.edges[k]; n != nil && n.Unanswered() {
			g.forgetLocked(k)
			break
		}
	}
	if g.closed[payer] = list; len(list) == 0 {
		delete(g.closed, payer)
	}
}

// Full lists the clients that have as many edges as are kept of one, sorted.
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
