package reach

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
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
	Pairs, Of      int              // the number of affected workload pairs, and of all pairs; if the other end is not a workload, they count workloads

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
func DiffViews(before, after *identity.View, from, to *policy.Set, judge func(*policy.Set, policy.Connection) policy.Decision) Difference {
	v := newVocabulary(after, from, to)
	v.before = before
	d := &differ{view: after, before: before, sets: [2]*policy.Set{from, to}, judge: judge, workloads: v.workloads(), others: v.others(),
		rows: map[rowKey]*Change{}, totals: map[[2]string]int{}}
	for _, c := range d.workloads {
		d.compile(c)
	}
	d.pairs()
	return d.result()
}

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
	client, server, what, family string
	allowed                      bool
}

func (d *differ) compile(c *class) {
	w := c.members[0]
	was := d.before.Workload(w.ID)
	c.sides[0] = &sides{Sides: d.sets[0].Entries(d.onNodeOf(d.before, was), was)}
	c.sides[1] = &sides{Sides: d.sets[1].Entries(d.onNodeOf(d.view, w), w)}
	a := c.sides[0]
	b := c.sides[1]
	c.changed = [2]bool{!same(a.Egress, b.Egress), !same(a.Ingress, b.Ingress)}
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
	if !c.changed[0] && !s.changed[1] {
		return
	}
	client := c.members[0]
	ca := perFamily(client.Addrs)
	sa := perFamily(server.Addrs)
	d.compare(c.name, s.name, pairs, ca, sa, func(set, f int) region { return between(c, s, set, ca[f], sa[f]) }, func(f int) policy.Connection {
		return policy.Connection{Client: podAt(client, ca[f]), Server: podAt(server, sa[f])}
	})
}

// between returns the region that a set allows from c's first member to an address of s. Both sides are compiled for
// the first member of their class. If c and s are the same class, the ingress side is therefore queried with to, the
// address of the second member.
func between(c, s *class, set int, from, to netip.Addr) region {
	if c == s {
		from = to
	}
	return c.sides[set].egress.at(to).and(s.sides[set].ingress.at(from))
}

func podAt(w *identity.Workload, a netip.Addr) identity.Peer {
	return identity.Peer{Kind: identity.Pod, Addr: a, Workload: w}
}

// outwards compares a class's egress to an end that no policy selects.
func (d *differ) outwards(c, o *class) {
	name := o.nameFor(c.members[0])
	d.totals[[2]string{c.name, name}] += len(c.members)
	if !c.changed[0] {
		return
	}
	w := c.members[0]
	ca := perFamily(w.Addrs)
	oa := perFamily(o.addrs)
	d.compare(c.name, name, len(c.members), ca, oa, func(set, f int) region {
		return c.sides[set].egress.at(oa[f])
	}, func(f int) policy.Connection {
		return policy.Connection{Client: podAt(w, ca[f]), Server: d.view.Peer(oa[f])}
	})
}

// inwards compares a class's ingress from an end that no policy selects. Resolvers open no connections.
func (d *differ) inwards(o, c *class) {
	if o.name == DNS {
		return
	}
	name := o.nameFor(c.members[0])
	d.totals[[2]string{name, c.name}] += len(c.members)
	if !c.changed[1] {
		return
	}
	w := c.members[0]
	oa := perFamily(o.addrs)
	ca := perFamily(w.Addrs)
	d.compare(name, c.name, len(c.members), oa, ca, func(set, f int) region {
		return c.sides[set].ingress.at(oa[f])
	}, func(f int) policy.Connection {
		return policy.Connection{Client: d.view.Peer(oa[f]), Server: podAt(w, ca[f])}
	})
}

// nameFor returns the name of c relative to w: OwnNode if c is the node that w runs on.
func (c *class) nameFor(w *identity.Workload) string {
	if c.node != "" && c.node == w.Node {
		return OwnNode
	}
	return c.name
}

var families = [2]string{"IPv4", "IPv6"}

// compare records the differences between the traffic that the two sets allow, for each address family that both ends
// have.
func (d *differ) compare(client, server string, pairs int, from, to [2]netip.Addr, allows func(set, family int) region, ask func(family int) policy.Connection) {
	var opened, closed [2]region
	both := true
	for f := range families {
		if !from[f].IsValid() || !to[f].IsValid() {
			both = false
			continue
		}
		was := allows(0, f)
		will := allows(1, f)
		opened[f] = will.without(was)
		closed[f] = was.without(will)
	}
	for _, x := range []struct {
		allowed bool
		regions [2]region
	}{{false, closed}, {true, opened}} {
		switch {
		case len(x.regions[0])+len(x.regions[1]) == 0:
		case both && sameInBothFamilies(x.regions):
			d.add(rowKey{client, server, union(slices.Concat(x.regions[0], x.regions[1])).String(), "", x.allowed}, pairs, x.regions[0], 0, ask)
		default:
			for f, r := range x.regions {
				family := ""
				if both {
					family = families[f]
				}
				if len(r) > 0 {
					d.add(rowKey{client, server, r.String(), family, x.allowed}, pairs, r, f, ask)
				}
			}
		}
	}
}

// sameInBothFamilies reports whether both families have the same region, apart from ICMP.
func sameInBothFamilies(r [2]region) bool {
	return r[0].without(icmp4).equal(r[1].without(icmp6)) && len(r[0].and(icmp4)) == len(r[1].and(icmp6))
}

func (d *differ) add(key rowKey, pairs int, r region, f int, ask func(int) policy.Connection) {
	if row := d.rows[key]; row != nil {
		row.Pairs += pairs
		return
	}
	if len(d.rows) >= maxChanges {
		d.cut = true
		return
	}
	q := ask(f)
	q.Protocol, q.Port = r.sample()
	c := &Change{Client: key.client, Server: key.server, Allowed: key.allowed, What: key.what, Family: key.family, Pairs: pairs, Example: q}
	c.Side, c.Rule, c.Reason = d.reason(q, key.allowed)
	if !key.allowed && d.asResolver(q) {
		c.Reason += "; as a resolver, through its Service, it stays allowed"
	}
	d.rows[key] = c
}

// reason returns the second set's reason at the side whose verdict changed.
func (d *differ) reason(q policy.Connection, allowed bool) (side policy.Direction, rule, reason string) {
	old := q
	for _, p := range []*identity.Peer{&old.Client, &old.Server} {
		if p.Workload != nil {
			p.Workload = d.before.Workload(p.Workload.ID)
		}
	}
	was := d.judge(d.sets[0], old)
	will := d.judge(d.sets[1], q)
	for _, side := range []policy.Direction{policy.Egress, policy.Ingress} {
		was := was.Side(side)
		will := will.Side(side)
		if was.Verdict != will.Verdict && (will.Verdict == policy.Allow) == allowed {
			return side, will.Rule, will.Reason
		}
	}
	return policy.Egress, "", ""
}

// asResolver reports whether the second set allows queries that reach the server through a resolver's address.
func (d *differ) asResolver(q policy.Connection) (passes bool) {
	d.view.Fronts(identity.Single(q.Server.Addr), func(k identity.VIPKey) {
		answers := func(b identity.Backend) bool { return b.Workload == q.Server.Workload && b.Port == q.Port }
		if slices.Contains(d.view.Resolvers, k.Addr) && k.Protocol == q.Protocol && slices.ContainsFunc(d.view.Backends(k), answers) && !passes {
			to := q
			to.Server = d.view.Peer(k.Addr)
			to.Port = k.Port
			passes = d.judge(d.sets[1], to).Verdict == policy.Allow
		}
	})
	return passes
}

// names compares the DNS names that a class may reach.
func (d *differ) names(c *class) {
	if !c.changed[0] {
		return
	}
	was := namesOf(c.sides[0].Egress)
	will := namesOf(c.sides[1].Egress)
	for name := range was {
		d.name(c, name, was[name].without(will[name]), false, c.sides[1].Egress)
	}
	for name := range will {
		d.name(c, name, will[name].without(was[name]), true, c.sides[1].Egress)
	}
}

func namesOf(s policy.Side) map[string]region {
	out := map[string]region{}
	for _, n := range s.Names {
		e := policy.Entry{Protocol: n.Protocol, Port: n.Port, EndPort: n.EndPort}
		out[n.Name] = append(out[n.Name], spanOf(e))
	}
	for name, spans := range out {
		out[name] = union(spans)
	}
	return out
}

func (d *differ) name(c *class, name string, r region, allowed bool, side policy.Side) {
	if len(r) == 0 {
		return
	}
	server := "name " + name
	key := rowKey{c.name, server, r.String(), "", allowed}
	row := d.rows[key]
	if row == nil {
		row = &Change{Client: c.name, Server: server, Allowed: allowed, What: key.what, Side: policy.Egress, Reason: "no rule names it any more"}
		for _, n := range side.Names {
			if allowed && n.Name == name {
				row.Rule, row.Reason = n.Rule, fmt.Sprintf("%s allows %s", n.Rule, name)
			}
		}
		d.rows[key] = row
	}
	row.Pairs += len(c.members)
	d.totals[[2]string{c.name, server}] = 0 // result fills in the total, which is the number of workloads of the service
}

func (d *differ) result() Difference {
	out := Difference{Classes: len(d.workloads), Cut: d.cut}
	members := map[string]int{}
	for _, c := range d.workloads {
		members[c.name] += len(c.members)
	}
	for _, row := range d.rows {
		row.Of = d.totals[[2]string{row.Client, row.Server}]
		if row.Of == 0 {
			row.Of = members[row.Client]
		}
		out.Changes = append(out.Changes, *row)
	}
	slices.SortFunc(out.Changes, func(a, b Change) int {
		return cmp.Or(strings.Compare(a.Client, b.Client), strings.Compare(a.Server, b.Server), ordered.CompareBool(a.Allowed, b.Allowed),
			strings.Compare(a.What, b.What), strings.Compare(a.Family, b.Family))
	})
	return out
}
