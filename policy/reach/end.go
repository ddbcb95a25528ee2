package reach

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/portset"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// verdicts has the allowed ports by set and address family.
type verdicts [2][2]portset.Set

// and returns what two ends both allow.
func (v verdicts) and(o verdicts) (out verdicts) {
	for set := range v {
		for f := range families {
			out[set][f] = v[set][f].And(o[set][f])
		}
	}
	return out
}

func (v verdicts) differ() bool {
	return !v[oldSet][0].Equal(v[newSet][0]) || !v[oldSet][1].Equal(v[newSet][1])
}

// end is one direction of a class of workloads.
type end struct {
	changed bool // its verdicts may differ between the sets
	subject [2]*effect.Party
	access  [2]*effect.Access
	named   map[*class]bool // the classes that its rules tell apart
	rest    verdicts        // for all other classes of workloads
	names   []*effect.Party // the DNS names in its rules
}

func (d *differ) newEnd(c *class, dir policy.Direction, changed bool, byParty map[*effect.Party][]*class) *end {
	e := &end{changed: changed, named: map[*class]bool{c: true}}
	for set, u := range d.universes {
		w := d.versionOf(c.members[0], set)
		e.subject[set] = &effect.Party{Kind: effect.Running, Workload: w, Addrs: w.Addrs}
		if set == newSet && !changed {
			e.access[newSet] = e.access[oldSet]
			continue
		}

		e.access[set] = d.onNodeOf(u, w).Access(d.sets[set], e.subject[set], dir)
		for _, p := range u.Peers(e.subject[set], dir, d.sets[set]) {
			for _, other := range byParty[p] {
				e.named[other] = true
			}
			if p.Kind == effect.Name {
				e.names = append(e.names, p)
			}
		}
	}

	for f := range families {
		standsForRest := func(o *class) bool { return o.addrs[f].IsValid() && !e.named[o] }
		if !c.addrs[f].IsValid() {
			continue
		}
		if i := slices.IndexFunc(d.workloads, standsForRest); i >= 0 {
			v := d.allows(e, d.workloads[i].members[0], d.workloads[i].addrs)
			e.rest[oldSet][f], e.rest[newSet][f] = v[oldSet][f], v[newSet][f]
		}
	}
	return e
}

// allows returns the verdicts of an end for some addresses. w is their workload, or nil.
func (d *differ) allows(e *end, w *identity.Workload, addrs [2]netip.Addr) (out verdicts) {
	for f, a := range addrs {
		for set := range e.access {
			if set == newSet && !e.changed {
				out[newSet][f] = out[oldSet][f]
			} else if a.IsValid() {
				peer := &effect.Party{Kind: effect.Block, Addrs: []netip.Addr{a}}
				if w != nil {
					peer.Kind, peer.Workload = effect.Running, d.versionOf(w, set)
				}
				out[set][f] = e.access[set].Allowed(peer)
			}
		}
	}
	return out
}

// allowsMember returns the verdicts of an end for a workload of a class.
func (d *differ) allowsMember(e *end, c *class, w *identity.Workload) verdicts {
	if !e.named[c] {
		return e.rest
	}
	return d.allows(e, w, perFamily(w.Addrs))
}

// onNodeOf returns the universe with the view from a workload's node.
func (d *differ) onNodeOf(u *effect.Universe, w *identity.Workload) *effect.Universe {
	addrs := u.View.NodeOf(w)
	if w.Node == "" || len(addrs) == 0 {
		return u
	}
	key := nodeKey{u, w.Node}
	if d.onNodes[key] == nil {
		moved := *u
		moved.View = u.View.On(w.Node, addrs)
		d.onNodes[key] = &moved
	}
	return d.onNodes[key]
}

type nodeKey struct {
	universe *effect.Universe
	node     string
}
