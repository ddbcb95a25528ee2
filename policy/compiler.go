package policy

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// Compiler compiles one workload incrementally as the cluster changes. Its result equals that of [Set.Entries], but
// only the addresses of changed peers are compiled again. It is not safe for concurrent use. The zero value is ready to
// use; one from [Pool.Compiler] also shares its work with other workloads.
type Compiler struct {
	pool    *Pool // may be nil
	set     *Set
	view    *identity.View
	subject *identity.Workload
	sides   [2]*compiledSide   // egress, ingress
	classes [2]*class          // nil without a pool, or if the side has no rules
	own     *[2]specialization // a pointer, so that Compiler stays comparable
}

// specialization is how a side of a workload was last derived from that of its class.
type specialization struct {
	current bool         // the compiler still has that side
	addrs   []netip.Addr // at which the two may differ
	splices [2]splices   // of Entries and Denied
}

// compiledSide is a side with the state needed to update it incrementally.
type compiledSide struct {
	Side
	orderedRules orderedRules
	flat         *resolution
	blocks       *lookup // index of the matches of blocks, without those of single addresses
}

// compileSide compiles a side from scratch. For admitted, see [Set.EgressAdmitting].
func compileSide(v *identity.View, w *identity.Workload, l *orderedRules, admitted ...identity.VIPKey) *compiledSide {
	if l.noPolicy {
		return &compiledSide{orderedRules: *l}
	}
	b := &builder{view: v, subject: w, dir: l.dir, orderedRules: l}
	b.gather(l)
	have := newLookup(b.raw, !l.isolated())
	if l.dir == Egress && len(v.VIPKeys())+len(v.PortHosts(w)) > 0 {
		b.addServicePorts(have.withSingles(b.raw))
	}
	b.admit(admitted)
	out := &compiledSide{orderedRules: *l, blocks: have}
	names := slices.DeleteFunc(b.names, l.deniesWorldBefore) // overwrites the elements of b.names, but keeps its length
	out.flat, out.Side = resolve(v, b.raw, names, l.isolated())
	out.OnDeny = l.onDeny()
	out.DeniedBackends = sortDenied(b.deniedBackends)
	out.flat.allowed = nil // Side has the entries, so these lists can be freed
	out.flat.denied = nil
	out.flat.namesVary = len(b.names) > 0 && l.passesAndDeniesBlocks(have)
	return out
}

// Sides returns the current sides of the workload, and reports whether they differ from the last result. Results are
// immutable.
func (c *Compiler) Sides(s *Set, v *identity.View, w *identity.Workload) (sides Sides, changed bool) {
	for i, dir := range []Direction{Egress, Ingress} {
		old := c.sides[i]
		next := c.side(i, dir, s, v, w)
		if old == nil || !old.Side.Equal(next.Side) {
			changed = true
		} else if next != old {
			next = next.with(old.Side) // reuse the old slices, because callers compare them to detect an unchanged side
		}
		c.sides[i] = next
	}
	c.set = s
	c.view = v
	c.subject = w
	return Sides{Egress: c.sides[0].Side, Ingress: c.sides[1].Side}, changed
}

// with returns a copy of s with its Side replaced.
func (s *compiledSide) with(side Side) *compiledSide {
	out := *s
	out.Side = side
	return &out
}

// Skip advances to a view whose changes do not affect the workload (see [Set.Affected]).
func (c *Compiler) Skip(v *identity.View) {
	for _, class := range c.classes {
		if class != nil {
			class.skip(c.view, v)
		}
	}
	c.view = v
}

// Verify compares the last result with a full compilation. If they differ, it discards all state that the result
// was derived from and returns false.
func (c *Compiler) Verify() bool {
	for i, s := range c.sides {
		if s == nil || c.pool.compile(c.view, c.subject, &s.orderedRules).Side.Equal(s.Side) {
			continue
		}
		if class := c.classes[i]; class != nil {
			class.reset()
		}
		*c = Compiler{pool: c.pool}
		return false
	}
	return true
}

// side returns side i of the workload by the cheapest method that works: from the side of its class, by an update of
// its previous side, or by a full compilation.
func (c *Compiler) side(i int, dir Direction, s *Set, v *identity.View, w *identity.Workload) *compiledSide {
	old := c.sides[i]
	l := orderedRules{dir: dir, noPolicy: true}
	switch {
	case w == nil || w.HostNetwork: // no rules apply
		c.classes[i] = nil
	case s == c.set && w == c.subject:
		l = old.orderedRules
	default:
		l = s.orderedRules(w, dir)
		c.classes[i] = c.pool.classOf(v, w, &l)
	}
	if class := c.classes[i]; class != nil {
		if own, ok := c.specialize(i, class.at(v), v, w); ok {
			return own
		}
	}
	if old != nil && c.subject == w && l.same(&old.orderedRules) {
		if next, ok := old.follow(c.view, v, w); ok {
			return next
		}
	}
	return c.pool.compile(v, w, &l)
}

// specialize derives side i of a workload from that of its class. The workload's own addresses are compiled again only
// if a change concerns them. It returns false if the workload must be compiled separately.
func (c *Compiler) specialize(i int, shared *compiledSide, v *identity.View, w *identity.Workload) (*compiledSide, bool) {
	if c.own == nil {
		c.own = new([2]specialization)
	}
	own := &c.own[i]
	p := shared.patcher(v, w)
	// Sides with the same resolution come from one full compilation of the class.
	if old := c.sides[i]; own.current && old.flat == shared.flat && c.subject == w {
		if changed, ok := old.changes(c.view, v, w); ok {
			p.earlier = old
			p.changed = changed
		}
	}
	own.addrs = p.ownAddrs(own.addrs)
	side, ok := shared.patched(p, own.addrs, &own.splices)
	own.current = ok
	return side, ok
}

// same reports whether the same rules apply in the same order.
func (l *orderedRules) same(o *orderedRules) bool {
	return slices.Equal(l.isolators, o.isolators) && slices.Equal(l.admin, o.admin) && slices.Equal(l.spaces, o.spaces) &&
		slices.Equal(l.baseline, o.baseline)
}
