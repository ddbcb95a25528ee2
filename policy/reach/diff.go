package reach

import (
	"net/netip"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/portset"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Change is a difference in connectivity between two services, or between a service and another end.
type Change struct {
	Client, Server string
	Allowed        bool   // true if newly allowed, false if newly denied
	What           string // "TCP/80, UDP/53", "everything but TCP/22", "everything"
	Family         string // "IPv4" or "IPv6" if the change affects only one of two families
	Rule           string // the rule of the second set that causes the change; empty for the default verdict
	Reason         string
	Side           policy.Direction // the side that causes the difference
	// Pairs is the number of affected workload pairs, and Of that of all pairs. If the other end is not a workload, they
	// count workloads.
	Pairs, Of int

	Example policy.Connection // an affected connection
}

// Difference is the result of a comparison.
type Difference struct {
	Changes []Change
	Classes int  // number of groups of workloads that the sets distinguish
	Cut     bool // the changes were truncated
}

// maxChanges limits the reported changes.
const maxChanges = 100_000

// DiffViews compares the connectivity that two sets allow among workloads, nodes and other addresses. before and after
// must have the same workloads by ID and address; labels, ports and Services may differ. judge only supplies the
// reasons. Changes are sorted by client and server, with denials first.
func DiffViews(
	before, after *identity.View,
	from, to *policy.Set,
	judge func(*policy.Set, policy.Connection) policy.Decision,
) Difference {
	v := newVocabulary(after, from, to)
	v.before = before
	d := &differ{
		view:      after,
		before:    before,
		sets:      [2]*policy.Set{oldSet: from, newSet: to},
		judge:     judge,
		workloads: v.workloads(),
		others:    v.others(),
		rows:      map[rowKey]*Change{},
		totals:    map[[2]string]int{},
	}
	for _, c := range d.workloads {
		d.compile(c)
	}
	d.pairs()
	return d.result()
}

// The indexes of the two sets, in differ.sets and class.sides.
const (
	oldSet = iota
	newSet
)

// differ holds the state of one call of DiffViews.
type differ struct {
	view      *identity.View
	before    *identity.View // the view for the first set
	sets      [2]*policy.Set
	judge     func(*policy.Set, policy.Connection) policy.Decision
	workloads []*class
	others    []*class
	rows      map[rowKey]*Change
	totals    map[[2]string]int // the number of pairs, by names of client and server
	onNodes   map[viewKey]*identity.View
	cut       bool
}

type rowKey struct {
	client, server string
	traffic        string // see Change.What
	family         string
	allowed        bool
}

func (d *differ) compile(c *class) {
	w := c.members[0]
	previous := d.before.Workload(w.ID)
	before := d.sets[oldSet].Entries(d.onNodeOf(d.before, previous), previous)
	after := d.sets[newSet].Entries(d.onNodeOf(d.view, w), w)
	c.sides = [2]*sides{oldSet: {Sides: before}, newSet: {Sides: after}}
	c.egressChanged = !same(before.Egress, after.Egress)
	c.ingressChanged = !same(before.Ingress, after.Ingress)
	for _, s := range c.sides {
		s.egress = newTable(s.Egress)
		s.ingress = newTable(s.Ingress)
	}
}

// onNodeOf returns the view from a workload's node.
func (d *differ) onNodeOf(view *identity.View, w *identity.Workload) *identity.View {
	addrs := view.NodeOf(w)
	if w.Node == "" || len(addrs) == 0 {
		return view
	}
	key := viewKey{view, w.Node}
	if d.onNodes[key] == nil {
		if d.onNodes == nil {
			d.onNodes = map[viewKey]*identity.View{}
		}
		d.onNodes[key] = view.On(w.Node, addrs)
	}
	return d.onNodes[key]
}

type viewKey struct {
	view *identity.View
	node string
}

func (d *differ) pairs() {
	for _, c := range d.workloads {
		for _, s := range d.workloads {
			d.betweenWorkloads(c, s)
		}
		for _, o := range d.others {
			d.outwards(c, o)
			d.inwards(o, c)
		}
		d.names(c)
	}
}

// betweenWorkloads compares the connectivity between two classes of workloads. Within one class it
// uses two members, because a workload's traffic with itself is not filtered.
func (d *differ) betweenWorkloads(c, s *class) {
	server := s.members[0]
	pairs := len(c.members) * len(s.members)
	if c == s {
		if len(c.members) < 2 {
			return
		}
		server = c.members[1]
		pairs = len(c.members) * (len(c.members) - 1)
	}
	d.totals[[2]string{c.name, s.name}] += pairs
	if !c.egressChanged && !s.ingressChanged {
		return
	}
	client := c.members[0]
	from := perFamily(client.Addrs)
	to := perFamily(server.Addrs)
	d.compare(link{
		client: c.name,
		server: s.name,
		pairs:  pairs,
		from:   from,
		to:     to,
		allows: func(set, f int) portset.Set { return between(c, s, set, from[f], to[f]) },
		example: func(f int) policy.Connection {
			return policy.Connection{Client: podAt(client, from[f]), Server: podAt(server, to[f])}
		},
	})
}

// between returns the protocols and ports that a set allows from the address from in class c to the address to in class s.
//
// Both sides are compiled for the first member of their class. If c and s are the same class, from is that member's own
// address, for which its ingress has no entries. The ingress is then queried with to, the address of the second member.
func between(c, s *class, set int, from, to netip.Addr) portset.Set {
	if c == s {
		from = to
	}
	return c.sides[set].egress.at(to).And(s.sides[set].ingress.at(from))
}

func podAt(w *identity.Workload, a netip.Addr) identity.Peer {
	return identity.Peer{Kind: identity.Pod, Addr: a, Workload: w}
}

// outwards compares a class's egress to an end that no policy selects.
func (d *differ) outwards(c, o *class) {
	name := o.nameFor(c.members[0])
	d.totals[[2]string{c.name, name}] += len(c.members)
	if !c.egressChanged {
		return
	}
	w := c.members[0]
	from := perFamily(w.Addrs)
	to := perFamily(o.addrs)
	d.compare(link{
		client: c.name,
		server: name,
		pairs:  len(c.members),
		from:   from,
		to:     to,
		allows: func(set, f int) portset.Set { return c.sides[set].egress.at(to[f]) },
		example: func(f int) policy.Connection {
			return policy.Connection{Client: podAt(w, from[f]), Server: d.view.Peer(to[f])}
		},
	})
}

// inwards compares a class's ingress from an end that no policy selects. Resolvers open no connections.
func (d *differ) inwards(o, c *class) {
	if o.name == DNS {
		return
	}
	name := o.nameFor(c.members[0])
	d.totals[[2]string{name, c.name}] += len(c.members)
	if !c.ingressChanged {
		return
	}
	w := c.members[0]
	from := perFamily(o.addrs)
	to := perFamily(w.Addrs)
	d.compare(link{
		client: name,
		server: c.name,
		pairs:  len(c.members),
		from:   from,
		to:     to,
		allows: func(set, f int) portset.Set { return c.sides[set].ingress.at(from[f]) },
		example: func(f int) policy.Connection {
			return policy.Connection{Client: d.view.Peer(from[f]), Server: podAt(w, to[f])}
		},
	})
}

// nameFor returns the name of c relative to w: OwnNode if c is the node that w runs on.
func (c *class) nameFor(w *identity.Workload) string {
	if c.node != "" && c.node == w.Node {
		return OwnNode
	}
	return c.name
}
