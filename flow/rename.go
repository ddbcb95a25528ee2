package flow

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// Heirs maps a legacy service name, which earlier versions took from a single label, to one or more current services. m
// is a workload of the old service, or nil to get all candidates. port is the port on which the service was called, or
// 0 if it was the client.
type Heirs func(s identity.Service, m *Member, port uint16) []identity.Service

// Rename returns the edges that replace an edge with legacy service names. The workloads at its ends determine the
// current services, and each resulting edge gets the full counts.
func (e *Edge) Rename(heirs Heirs) []Edge {
	var out []Edge
	for _, client := range partsOf(e.Client, e.Clients, 0, heirs) {
		for _, server := range partsOf(e.Server, e.Servers, e.Port, heirs) {
			c := e.clone()
			c.Client = client.end
			c.Clients = client.members
			c.Server = server.end
			c.Servers = server.members
			c.Labelled = false
			out = append(out, c)
		}
	}
	return out
}

// part is one of the services into which a renamed end is split, with its workloads.
type part struct {
	end     End
	members Earliest[Member]
}

func partsOf(e End, members Earliest[Member], port uint16, heirs Heirs) []part {
	if e.Kind != identity.Pod {
		return []part{{e, members}}
	}
	var out []part
	partFor := func(s identity.Service) *part {
		i := slices.IndexFunc(out, func(p part) bool { return p.end.Service == s })
		if i < 0 {
			i = len(out)
			out = append(out, part{end: End{Kind: identity.Pod, Service: s}})
		}
		return &out[i]
	}
	for _, member := range members.Items {
		for _, s := range heirs(e.Service, &member.What, port) {
			p := partFor(s)
			p.members.Items = append(p.members.Items, member)
		}
	}
	if len(out) == 0 || members.More {
		for _, s := range heirs(e.Service, nil, port) {
			partFor(s).members.More = members.More
		}
	}
	return out
}

// Rename moves the edges with legacy service names to the current services. It returns the new keys for each old key.
func (g *Graph) Rename(heirs Heirs) map[Key][]Key {
	g.mu.Lock()
	defer g.mu.Unlock()
	moved := map[Key][]Key{}
	var old []Edge
	for k, n := range g.edges {
		if n.Labelled {
			old = append(old, n.clone())
			moved[k] = nil
		}
	}
	// Sort them, so that the same edges are dropped if a limit is reached.
	slices.SortFunc(old, func(a, b Edge) int { return a.Key.Compare(b.Key) })
	for i := range old {
		g.forgetLocked(old[i].Key)
	}
	for i := range old {
		for _, e := range old[i].Rename(heirs) {
			moved[old[i].Key] = append(moved[old[i].Key], e.Key)
			if n := g.restoreLocked(&e); n != nil {
				n.absorb(&e, g.lim)
				g.markDirtyLocked(n)
			}
		}
	}
	return moved
}

// Rename moves the known edges with legacy service names to the current services. moved is the result of
// [Graph.Rename], which is preferred to heirs because the graph knows the workloads.
func (b *Baseline) Rename(moved map[Key][]Key, heirs Heirs) {
	b.mu.Lock()
	defer b.mu.Unlock()
	var old []Known
	for _, e := range b.known {
		if e.Labelled {
			old = append(old, *e)
		}
	}
	slices.SortFunc(old, func(a, b Known) int { return a.Key.Compare(b.Key) })
	for _, e := range old {
		keys := moved[e.Key]
		if keys == nil {
			for _, x := range (&Edge{Key: e.Key}).Rename(heirs) {
				keys = append(keys, x.Key)
			}
		}
		b.known[e.Key].Labelled = false
		b.dirty[e.Key] = struct{}{}
		for _, k := range keys {
			renamed := e
			renamed.Key = k
			b.addLocked(renamed)
		}
	}
}
