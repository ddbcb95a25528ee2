package policy

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// Compiler compiles one workload again and again, as the cluster changes. It gives what [Set.Entries]
// gives, and does only the work that a change calls for: where a peer comes, goes or changes, the
// addresses concerned are looked at and all else stays. It is not safe for concurrent use; the zero
// value is ready.
type Compiler struct {
	set     *Set
	view    *identity.View
	subject *identity.Workload
	sides   [2]*compiledSide // egress, ingress
}

// compiledSide is a side with what is needed to change it in place of making it anew.
type compiledSide struct {
	Side
	orderedRules orderedRules
	flat         *resolution
	blocks       *lookup // without matches of single addresses
}

// compileSide makes a side from nothing. For admitted, see [Set.EgressAdmitting].
func compileSide(v *identity.View, w *identity.Workload, l *orderedRules, admitted ...identity.VIPKey) *compiledSide {
	if l.silent {
		return &compiledSide{orderedRules: *l}
	}
	b := &builder{view: v, subject: w, dir: l.dir, orderedRules: l}
	b.gather(l)
	have := newLookup(b.raw, !l.isolated())
	if l.dir == Egress && len(v.VIPKeys()) > 0 {
		b.virtual(have)
	}
	b.admit(admitted)
	out := &compiledSide{orderedRules: *l, blocks: have}
	out.flat, out.Side = resolve(b.raw, b.names, l.isolated())
	out.OnDeny, out.DeniedBackends = l.onDeny(), sortDenied(b.deniedBackends)
	out.flat.allowed, out.flat.denied = nil, nil
	have.singles = nil
	return out
}

// Sides is what the workload's namespace must hold now, and whether that is not what was given before.
// Neither that nor this is ever written to.
func (c *Compiler) Sides(s *Set, v *identity.View, w *identity.Workload) (sides Sides, changed bool) {
	d := identity.Delta{Whole: true}
	if c.view != nil && c.subject == w {
		d = v.Since(c.view.Generation)
	}
	for i, dir := range []Direction{Egress, Ingress} {
		changed = c.side(i, dir, s, v, w, d) || changed
	}
	c.set, c.view, c.subject = s, v, w
	return Sides{Egress: c.sides[0].Side, Ingress: c.sides[1].Side}, changed
}

// Skip tells of a view that differs from the last one in nothing that concerns the workload (see
// [Set.Affected]).
func (c *Compiler) Skip(v *identity.View) { c.view = v }

func (c *Compiler) side(i int, dir Direction, s *Set, v *identity.View, w *identity.Workload, d identity.Delta) bool {
	old := c.sides[i]
	l := orderedRules{dir: dir, silent: true}
	switch {
	case w == nil || w.HostNetwork:
	case s == c.set && w == c.subject:
		l = old.orderedRules
	default:
		l = s.orderedRules(w, dir)
	}
	if old != nil && !d.Whole && l.same(&old.orderedRules) {
		next, ok := old.follow(&identityChange{before: c.view, now: v, subject: w, Delta: d})
		if ok {
			c.sides[i] = next
			return next != old
		}
	}
	c.sides[i] = compileSide(v, w, &l)
	return old == nil || !old.Side.Equal(c.sides[i].Side)
}

// same says whether the same rules have a say in the same order.
func (l *orderedRules) same(o *orderedRules) bool {
	return slices.Equal(l.isolators, o.isolators) && slices.Equal(l.admin, o.admin) && slices.Equal(l.spaces, o.spaces) &&
		slices.Equal(l.baseline, o.baseline)
}

// identityChange is what a side must follow.
type identityChange struct {
	before, now *identity.View
	subject     *identity.Workload
	identity.Delta
}

// follow gives the side after a change, itself where nothing is different; false: it must be made anew.
func (s *compiledSide) follow(c *identityChange) (*compiledSide, bool) {
	if s.orderedRules.silent || len(c.Changes) == 0 && len(c.VIPs) == 0 {
		return s, true
	}
	if len(s.flat.names) > 0 {
		return nil, false // one address may make holes in what is denied to names around it
	}
	addrs := s.addresses(c)
	if len(addrs) > 64 && len(addrs) > s.Entries.Len()/4 {
		return nil, false
	}
	p := patcher{side: s, change: c, known: map[netip.Addr][]ruleMatch{}}
	p.have = &lookup{singles: p.singles, blocks: s.blocks.blocks, bits: s.blocks.bits, open: s.blocks.open}
	entries, denied := patch{}, patch{}
	for _, a := range addrs {
		allow, deny, ok := p.single(a)
		if !ok {
			return nil, false
		}
		entries.add(s.Entries, a, allow)
		denied.add(s.Denied, a, deny)
	}
	backends := replaceDenied(s.DeniedBackends, addrs, p.deniedBackends)
	if len(entries.at) == 0 && len(denied.at) == 0 && slices.Equal(backends, s.DeniedBackends) {
		return s, true
	}
	out := *s
	out.Entries, out.Denied = entries.apply(s.Entries), denied.apply(s.Denied)
	out.DeniedBackends = backends
	return &out, true
}

// addresses lists those of which matches may differ: of the workloads that changed, and of Services that
// these are behind. Sorted.
func (s *compiledSide) addresses(c *identityChange) []netip.Addr {
	var out []netip.Addr
	for _, x := range c.Changes {
		for _, w := range []*identity.Workload{x.Before, x.After} {
			if w != nil && !w.HostNetwork {
				out = append(out, w.Addrs...)
			}
		}
	}
	if s.orderedRules.dir == Egress {
		note := func(key identity.VIPKey) { out = append(out, key.Addr) }
		for _, a := range out {
			c.before.Fronts(identity.Single(a), note)
			c.now.Fronts(identity.Single(a), note)
		}
		for _, key := range c.VIPs {
			note(key)
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return slices.Compact(out)
}

// patcher works out single addresses of a side.
type patcher struct {
	side   *compiledSide
	change *identityChange
	have   *lookup
	known  map[netip.Addr][]ruleMatch

	deniedBackends []DeniedBackend // of the addresses processed so far
}

// singles gives the matches of one address, those of Service ports aside.
func (p *patcher) singles(a netip.Addr) []ruleMatch {
	if have, known := p.known[a]; known {
		return have
	}
	b := builder{view: p.change.now, subject: p.change.subject, dir: p.side.orderedRules.dir, only: a}
	b.gather(&p.side.orderedRules)
	p.known[a] = b.raw
	return b.raw
}

// single gives what the kernel must hold for one address now; false: blocks around it would have to be
// written in another way, too.
func (p *patcher) single(a netip.Addr) (allowed, denied []Entry, ok bool) {
	raw := slices.Clone(p.singles(a))
	if p.side.orderedRules.dir == Egress {
		b := builder{view: p.change.now, subject: p.change.subject, dir: Egress, orderedRules: &p.side.orderedRules, raw: raw}
		for _, key := range p.change.now.PortsOf(a) {
			if e := b.view.EmptyPort(key); e != nil {
				b.emptyPort(p.have, e)
			} else if b.concerns(p.have, key) {
				b.port(p.have, key)
			}
		}
		raw, p.deniedBackends = b.raw, append(p.deniedBackends, b.deniedBackends...)
	}
	slices.SortFunc(raw, compareMatches)
	f := p.side.flat
	again := slices.ContainsFunc(raw, func(p ruleMatch) bool { return p.action != ActionDeny })
	around := whole(f.open, f.base[familyOfAddr(a)])
	for _, bits := range p.have.bits { // the widest first
		prefix, err := a.Prefix(bits)
		if err != nil {
			break
		}
		x := f.blocks[prefix]
		if x == nil {
			continue
		}
		if x.denies && (again && !x.witness.IsValid() || !again && x.witness == identity.Single(a)) {
			return nil, nil, false
		}
		around = x.portRanges
	}
	if len(raw) == 0 {
		return nil, nil, true
	}
	one := resolution{open: f.open, base: f.base}
	one.single(identity.Single(a), raw, around)
	if p.side.Isolated { // what is open needs no list
		for _, e := range one.allowed {
			allowed = append(allowed, e.Entry)
		}
		slices.SortFunc(allowed, compareEntries)
	}
	slices.SortFunc(one.denied, compareEntries)
	return allowed, one.denied, true
}
