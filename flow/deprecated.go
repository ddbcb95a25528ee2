package flow

import (
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// Named records the names by which the client of a sighting knew the server. It applies only to edges to a single
// outside address.
//
// Deprecated: use ObserveNamed, which records such an edge under its name.
func (g *Graph) Named(k Key, names []string, at time.Time) {
	if k.Server.Kind != identity.World || !k.Server.Addr.IsValid() || len(names) == 0 {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	n := g.edges[k]
	if n == nil {
		return
	}
	for _, name := range names {
		changed := n.Names.note(DNSName(name), at, g.lim.Names)
		if changed {
			g.news++
			g.markDirtyLocked(n)
		}
	}
}

// NameHost moves an edge from an outside address to one DNS name of that address.
//
// Deprecated: use NameHostByLookups, because an address can have several names.
func (g *Graph) NameHost(addr Key, name string) { g.NameHostByLookups(addr, [][]string{{name}}) }

// Birth is the former name of [NewConnection].
//
// Deprecated: use NewConnection.
const Birth = NewConnection

// Render formats suggestions as one YAML stream, with Notes as comments.
//
// Deprecated: use Propose, which also returns the reasons for the rules.
func Render(list []Suggestion) ([]byte, error) {
	p, err := Propose(list)
	return []byte(p.YAML), err
}

// Review is like [Holds], but returns only the reason of each hold.
//
// Deprecated: use Holds.
func Review(edges []Edge, v *identity.View) (held map[Key]string, probes []Probe) {
	holds, probes := Holds(edges, v)
	held = make(map[Key]string, len(holds))
	for k, hold := range holds {
		held[k] = hold.Reason
	}
	return held, probes
}

// Reviews is like [Review] without a view, and returns only the held edges.
//
// Deprecated: use [Holds].
func Reviews(edges []Edge) map[Key]string {
	held, _ := Review(edges, nil)
	return held
}

// SetHeld is like [Graph.SetHolds], but takes only the reason of each hold.
//
// Deprecated: use SetHolds.
func (g *Graph) SetHeld(held map[Key]string) (news []Edge) {
	holds := make(map[Key]Hold, len(held))
	for k, reason := range held {
		holds[k] = legacyHold(reason)
	}
	return g.SetHolds(holds)
}
