package flow

import "net/netip"

// A request is an edge that a user must decide on before generated policies allow it. If one of its ends is an outside
// host, it is kept apart from that host's [hostGroup], and so is an edge with a decision. As a member of the group, it
// could widen policies without a decision: its address could be merged into an allowed edge, or it could push the group
// over its limit, which merges the group into one edge with the whole internet.

// entryLocked returns the edge under which key k is kept, or nil, and the key of that edge.
func (g *Graph) entryLocked(k Key, request bool) (*graphEntry, Key) {
	newOutsideRequest := request && isWorld(k) && g.edges[k] == nil
	if !newOutsideRequest {
		k, _ = g.placeLocked(k)
	} else if id := groupKeyOf(k); g.requests[id] >= g.groupLimit(id) { // too many are kept apart already
		k = k.Wide()
	}
	return g.edges[k], k
}

// createLocked is like addLocked, but keeps a request apart.
func (g *Graph) createLocked(k Key, request bool) (n *graphEntry, folded bool) {
	if !request || !isWorld(k) {
		return g.addLocked(k)
	}
	n = g.insertLocked(k)
	if n != nil && k != k.Wide() {
		n.apart = true
		g.requests[groupKeyOf(k)]++
	}
	return n, k == k.Wide()
}

// releaseLocked decrements the count in g.requests if a removed edge was kept apart.
func (g *Graph) releaseLocked(n *graphEntry) {
	if !n.apart {
		return
	}
	id := groupKeyOf(n.Key)
	g.requests[id]--
	if g.requests[id] == 0 {
		delete(g.requests, id)
	}
}

// withoutHosts prepares a request to be merged into the aggregate edge of many outside hosts. It keeps the counts but not
// the addresses and names, because rules are generated for the hosts that such an edge names.
func (e Edge) withoutHosts() *Edge {
	e.Key = e.Key.Wide()
	e.Addrs = Earliest[netip.Addr]{}
	e.Names = Earliest[DNSName]{}
	e.SetHold(Hold{})
	e.Decision = Decision{}
	return &e
}
