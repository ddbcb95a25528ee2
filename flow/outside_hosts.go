package flow

import (
	"net/netip"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// hostGroup is a set of edges that differ only in their outside host. If there are too many, all of
// them are merged into one edge, so that the result does not depend on their order. Hosts with a
// DNS name form a separate group with a higher limit, because names are more useful than addresses.
type hostGroup struct {
	keys   []Key // keys of its edges in the graph; nil once they are merged
	folded bool
}

type groupKey struct {
	wide  Key
	named bool
}

func isWorld(k Key) bool { return k.Client.Kind == identity.World || k.Server.Kind == identity.World }

func groupKeyOf(k Key) groupKey {
	return groupKey{wide: k.Wide(), named: k.Server.Kind == identity.World && k.Server.Name != ""}
}

// placeLocked returns the key under which an edge is kept. Outside hosts beyond the limit, and all clients from the
// internet, share one key.
func (g *Graph) placeLocked(k Key) (at Key, folded bool) {
	if !isWorld(k) || g.edges[k] != nil {
		return k, false
	}
	grp := g.world[groupKeyOf(k)]
	merged := grp != nil && grp.folded
	fromInternet := k.Client.Kind == identity.World && isPublic(k.Client.Addr)
	if merged || fromInternet {
		return k.Wide(), true
	}
	return k, false
}

// addLocked creates the edge for a new key, and reports whether that edge aggregates many outside
// hosts. It returns nil if a limit is reached.
func (g *Graph) addLocked(k Key) (n *graphEntry, folded bool) {
	if !isWorld(k) {
		return g.insertLocked(k), false
	}
	id := groupKeyOf(k)
	grp := g.groupLocked(id)
	if k != id.wide && len(grp.keys) < g.groupLimit(id) {
		if n = g.insertLocked(k); n != nil {
			grp.keys = append(grp.keys, k)
		}
		return n, false
	}
	if id.named { // too many names are treated as the whole internet, so merge the unnamed addresses too
		g.mergeGroupLocked(id.wide, g.groupLocked(groupKey{wide: id.wide}))
	}
	return g.mergeGroupLocked(id.wide, grp), true
}

// groupLimit returns the number of hosts of a group that get their own edge.
func (g *Graph) groupLimit(id groupKey) int {
	if id.named {
		return g.lim.WorldNames
	}
	return g.lim.WorldAddrs
}

func (g *Graph) groupLocked(id groupKey) *hostGroup {
	grp := g.world[id]
	if grp == nil {
		grp = &hostGroup{}
		g.world[id] = grp
	}
	return grp
}

// mergeGroupLocked replaces all edges of a group by one. It returns nil if a limit is reached.
func (g *Graph) mergeGroupLocked(wide Key, grp *hostGroup) *graphEntry {
	var old []Edge
	for _, k := range grp.keys {
		old = append(old, g.edges[k].Edge)
		g.removeLocked(k)
	}
	if len(old) > 0 {
		g.stats.Folded++
	}
	aggregate := g.edges[wide]
	if aggregate == nil {
		if aggregate = g.insertLocked(wide); aggregate == nil {
			return nil
		}
	}
	grp.keys = nil
	grp.folded = true
	for i := range old {
		aggregate.absorb(&old[i], g.lim)
		g.markDirtyLocked(aggregate)
	}
	return aggregate
}

// namedLocked returns one key for each DNS name of the outside address in addr. If lookups has no
// outside name, it falls back to an existing named edge that has used the address, because the DNS
// response may not have been read yet, or an earlier workload may have made the lookup.
func (g *Graph) namedLocked(addr Key, lookups [][]string) (out []Key) {
	if addr.Server.Kind != identity.World {
		return nil
	}
	k := addr
	for _, names := range lookups {
		k.Server = hostOf(names)
		if k.Server.Name != "" && len(out) < maxHostNames && !slices.Contains(out, k) {
			out = append(out, k)
		}
	}
	grp := g.world[groupKey{wide: addr.Wide(), named: true}]
	if len(out) > 0 || grp == nil {
		return out
	}
	isAddr := func(seen Seen[netip.Addr]) bool { return seen.What == addr.Server.Addr }
	for _, k := range grp.keys {
		used := slices.ContainsFunc(g.edges[k].Addrs.Items, isAddr)
		if used && (out == nil || k.Compare(out[0]) < 0) {
			out = []Key{k}
		}
	}
	return out
}

// maxHostNames limits the edges that one connection creates if its address has several names.
const maxHostNames = 4

// hostOf returns the end for the first name of a lookup that is outside the cluster, or the zero
// End if there is none.
func hostOf(names []string) End {
	if i := slices.IndexFunc(names, isOutsideName); i >= 0 {
		return End{Kind: identity.World, Name: names[i]}
	}
	return End{}
}

// noteNamesLocked adds the names of each lookup to its edge. addr is the key with the server's
// address instead of a name.
func (g *Graph) noteNamesLocked(addr Key, lookups [][]string, at time.Time) {
	for _, names := range lookups {
		k := addr
		if host := hostOf(names); k.Server.Kind == identity.World && host.Name != "" {
			k.Server = host
		} else if k.Server.Kind != identity.Network {
			continue
		}
		for _, name := range names {
			if n := g.edges[k]; n != nil && n.Names.note(DNSName(name), at, g.lim.Names) {
				g.news++
				g.markDirtyLocked(n)
			}
		}
	}
}

// observeNames records a connection to an outside host once for each of the host's names.
func (g *Graph) observeNames(r *Record, addr Key, keys []Key, client, server identity.Peer) (first Sighting, ok bool) {
	g.renameLocked(addr, keys[0])
	// The kernel logs each address and port only once a minute, so a call by a second name may appear only in the
	// counters.
	isAllowed := func(k Key) bool { return g.edges[k] != nil && g.edges[k].Allowed() }
	repeated := r.Event == Usage && r.Count > 0 && slices.ContainsFunc(keys, isAllowed)
	for i, k := range keys {
		record := *r
		if at, _ := g.placeLocked(k); repeated && g.edges[at] == nil {
			record.Event = NewConnection
			record.Verdict = policy.Allow
		}
		s, counted := g.recordLocked(&record, k, client, server, Dialled{})
		ok = ok || counted
		switch {
		case i == 0:
			first = s
		case s.New && !first.New: // put the new name first, because an alert describes the first key
			s.More = append(first.More, first.Key)
			first = s
		default:
			first.More = append(first.More, k)
		}
	}
	return first, ok
}

// observeDeniedNames records a connection for each name that policy denies but that resolves to the
// same address as an allowed name.
func (g *Graph) observeDeniedNames(r Record, addr Key, allowed []Key, denied [][]string, client, server identity.Peer) {
	if r.Event == Usage && r.Count == 0 {
		return
	}
	r.Event = NewConnection
	r.Verdict = policy.Alert
	for _, names := range denied[:min(len(denied), maxHostNames)] {
		k := addr
		k.Server = hostOf(names)
		if k.Server.Name != "" && !slices.Contains(allowed, k) {
			g.recordLocked(&r, k, client, server, Dialled{})
		}
	}
}

// absorb merges o into e. If o is the edge of one of the hosts that e aggregates, it also
// records that host's address in e.Addrs.
func (e *Edge) absorb(o *Edge, lim Limits) {
	if e.Key != o.Key && e.Key == o.Key.Wide() && o.isRequest() {
		o = o.withoutHosts()
	}
	e.merge(o, lim)
	for _, end := range []End{o.Client, o.Server} {
		if end.Addr.IsValid() && e.Key != o.Key {
			e.Addrs.note(end.Addr, o.First, lim.Workloads)
		}
	}
}

// renameLocked merges the edge of an address into the edge of its name.
func (g *Graph) renameLocked(addr, name Key) {
	old := g.edges[addr]
	if old == nil {
		return
	}
	n, at := g.entryLocked(name, old.isRequest())
	if n == nil {
		if n, _ = g.createLocked(at, old.isRequest()); n == nil {
			return
		}
	}
	old = g.edges[addr]
	if old == nil {
		return // adding the named edge has merged the address's group
	}
	old.SetHold(Hold{}) // it is reviewed again under its name
	n.absorb(&old.Edge, g.lim)
	grp := g.groupLocked(groupKeyOf(addr))
	grp.keys = slices.DeleteFunc(grp.keys, func(k Key) bool { return k == addr })
	g.removeLocked(addr)
	g.markDirtyLocked(n)
}

// insertLocked adds an empty edge. It returns nil if a limit is reached.
func (g *Graph) insertLocked(k Key) *graphEntry {
	account := accountOf(k)
	if g.clients[account] >= g.lim.PerClient {
		g.forgetClosedLocked(account)
	}
	if len(g.edges) >= g.lim.Edges || g.clients[account] >= g.lim.PerClient {
		return nil
	}
	n := &graphEntry{Edge: Edge{Key: k}}
	g.edges[k] = n
	g.clients[account]++
	delete(g.removed, k)
	return n
}

func (g *Graph) removeLocked(k Key) {
	n := g.edges[k]
	if n == nil {
		return
	}
	delete(g.edges, k)
	g.releaseLocked(n)
	if account := accountOf(k); g.clients[account] > 1 {
		g.clients[account]--
	} else {
		delete(g.clients, account)
	}
	if n.saved {
		g.removed[k] = struct{}{}
	}
}

// forgetLocked removes an edge and its membership in a group.
func (g *Graph) forgetLocked(k Key) {
	g.removeLocked(k)
	id := groupKeyOf(k)
	if grp := g.world[id]; grp != nil {
		grp.keys = slices.DeleteFunc(grp.keys, func(o Key) bool { return o == k })
		if len(grp.keys) == 0 {
			delete(g.world, id)
		}
	}
}
