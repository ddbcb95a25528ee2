package flow

import (
	"net/netip"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// namedLocked returns one key for each DNS name of the outside address in addr. If lookups has no
// outside name, it falls back to an existing named edge that has used the address, because the DNS
// response may not have been read yet, or an earlier workload may have made the lookup.
//
// A request for an address, now or earlier, does not join an allowed edge. No rule allowed it because
// its client had not resolved the name, so the name would hide the cause.
func (g *Graph) namedLocked(addr Key, lookups [][]string, request bool) (out []Key) {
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
	if known := g.edges[addr]; known != nil && known.Requested() {
		request = true // even if a rule for the address allows this connection
	}
	isAddr := func(seen Seen[netip.Addr]) bool { return seen.What == addr.Server.Addr }
	for _, k := range grp.keys {
		used := slices.ContainsFunc(g.edges[k].Addrs.Items, isAddr)
		if request && g.edges[k].Allowed() {
			continue
		}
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
		n := g.edges[k]
		if n == nil {
			continue
		}
		for _, name := range names {
			changed := n.Names.note(DNSName(name), at, g.lim.Names)
			if changed {
				g.news++
				g.markDirtyLocked(n)
			}
		}
	}
}

// observeNames records a connection to an outside host once for each of the host's names.
func (g *Graph) observeNames(r *Record, addr Key, keys []Key, client, server identity.Peer) (first Sighting, ok bool) {
	if !r.OthersLackName {
		g.renameLocked(addr, keys)
	}

	// The kernel logs each address and port only once a minute, so a call by a second name of the same host may appear only
	// as a Usage record. Usage creates no edge. If another name of the host is allowed, the record is therefore treated as
	// an allowed new connection for each name that has no edge yet.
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
// same address as an allowed name. It returns their keys.
func (g *Graph) observeDeniedNames(r Record, addr Key, allowed []Key, denied [][]string,
	client, server identity.Peer) (keys []Key) {
	if r.Event == Usage && r.Count == 0 {
		return nil
	}
	r.Event = NewConnection
	r.Verdict = policy.Alert
	r.Waiver = BySharedAddress
	for _, names := range denied[:min(len(denied), maxHostNames)] {
		k := addr
		k.Server = hostOf(names)
		if k.Server.Name != "" && !slices.Contains(allowed, k) {
			g.recordLocked(&r, k, client, server, Dialled{})
			keys = append(keys, k)
		}
	}
	return keys
}

// NameHostByLookups moves an edge from an outside address to the DNS names of that address, as [Names.Lookups] returns
// them. Call it if DNS responses are processed after the first connections to the address.
func (g *Graph) NameHostByLookups(addr Key, lookups [][]string) {
	if !slices.ContainsFunc(lookups, func(names []string) bool { return hostOf(names).Name != "" }) {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	old := g.edges[addr]
	if old == nil {
		return
	}
	g.renameLocked(addr, g.namedLocked(addr, lookups, false))
	g.noteNamesLocked(addr, lookups, old.First)
	g.news++
}

// renameLocked merges the edge of an address into the edge of each of its names, because the client may have used any of them.
func (g *Graph) renameLocked(addr Key, names []Key) {
	copied := false
	for _, name := range names {
		copied = g.copyLocked(addr, name) || copied
	}
	if copied && g.edges[addr] != nil {
		grp := g.groupLocked(groupKeyOf(addr))
		grp.keys = slices.DeleteFunc(grp.keys, func(k Key) bool { return k == addr })
		g.removeLocked(addr)
	}
}

// copyLocked adds the edge of an address to the edge of a name. It reports whether both exist.
func (g *Graph) copyLocked(addr, name Key) bool {
	old := g.edges[addr]
	if old == nil {
		return false
	}
	n, at := g.entryLocked(name, old.isRequest())
	if n == nil {
		n, _ = g.createLocked(at, old.isRequest())
	}
	if n == nil {
		return false
	}
	old = g.edges[addr]
	if old == nil {
		return false // creating the named edge exceeded a limit, so the address's edge was merged with its group
	}
	old.SetHold(Hold{}) // it is reviewed again under its name
	n.absorb(&old.Edge, g.lim)
	if n.Server == (End{}) { // the name was merged with those of many other hosts
		n.Names.note(DNSName(name.Server.Name), old.First, maxMergedNames)
	}
	g.markDirtyLocked(n)
	return true
}
