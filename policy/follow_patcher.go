package policy

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// patcher compiles single addresses of a side.
type patcher struct {
	side    *compiledSide
	view    *identity.View
	subject *identity.Workload
	have    *lookup                    // nil until an address is compiled
	known   map[netip.Addr][]ruleMatch // the results of singles

	// earlier is a side of the subject that is still correct at all but the sorted addresses in changed. It may be nil.
	earlier *compiledSide
	changed []netip.Addr

	deniedBackends []DeniedBackend // the denied backends of the addresses that were processed so far
}

func (s *compiledSide) patcher(v *identity.View, subject *identity.Workload) *patcher {
	return &patcher{side: s, view: v, subject: subject}
}

// unchanged reports whether the earlier side has the current entries of an address.
func (p *patcher) unchanged(a netip.Addr) bool {
	_, changed := slices.BinarySearchFunc(p.changed, a, netip.Addr.Compare)
	return p.earlier != nil && !changed
}

// entries returns the entries of one address, from the earlier side if possible. ok is false if the enclosing blocks
// must change too.
func (p *patcher) entries(a netip.Addr) (allowed, denied []Entry, ok bool) {
	if !p.unchanged(a) {
		return p.single(a)
	}
	for _, d := range p.earlier.DeniedBackends {
		if d.Service.Addr == a {
			p.deniedBackends = append(p.deniedBackends, d)
		}
	}
	// The copies let the earlier list be freed.
	return slices.Clone(p.earlier.Entries.At(a)), slices.Clone(p.earlier.Denied.At(a)), true
}

// singles returns the matches of one address, without those of Service ports.
func (p *patcher) singles(a netip.Addr) []ruleMatch {
	if have, known := p.known[a]; known {
		return have
	}
	b := builder{view: p.view, subject: p.subject, dir: p.side.orderedRules.dir, only: a}
	b.gather(&p.side.orderedRules)
	p.known[a] = b.raw
	return b.raw
}

// single compiles the entries of one address.
func (p *patcher) single(a netip.Addr) (allowed, denied []Entry, ok bool) {
	matches := p.collectMatches(a)
	f := p.side.flat
	if f.isNearHole(a) {
		return nil, nil, false
	}
	mayAllow := slices.ContainsFunc(matches, func(m ruleMatch) bool { return m.action != ActionDeny })
	around := defaultRanges(f.open, f.base[familyOfAddr(a)])
	for _, bits := range p.have.bits { // from the widest block to the narrowest
		prefix, err := a.Prefix(bits)
		if err != nil {
			break
		}
		enclosing := f.blocks[prefix]
		if enclosing == nil {
			continue
		}
		// The entries of a block that denies depend on whether anything inside it is allowed.
		gainsFirstAllowed := mayAllow && !enclosing.allowedInside.IsValid()
		losesKnownAllowed := !mayAllow && enclosing.allowedInside == identity.Single(a)
		if enclosing.denies && (gainsFirstAllowed || losesKnownAllowed) {
			return nil, nil, false
		}
		around = enclosing.portRanges
	}
	if len(matches) == 0 {
		return nil, nil, true
	}
	one := resolution{open: f.open, base: f.base, names: f.names, places: f.places, blocks: f.blocks, readOnly: true}
	one.single(identity.Single(a), p.view.Owner(a) != nil, matches, around)
	if len(one.holed) > 0 {
		return nil, nil, false
	}
	if p.side.Isolated { // an open side lists no allowed entries
		for _, e := range one.allowed {
			allowed = append(allowed, e.Entry)
		}
		slices.SortFunc(allowed, compareEntries)
	}
	slices.SortFunc(one.denied, compareEntries)
	return allowed, one.denied, true
}

// collectMatches returns the sorted matches of one address, including those of its Service ports. It adds the denied
// backends of those ports to p.deniedBackends, and sets p.have on the first call.
func (p *patcher) collectMatches(a netip.Addr) []ruleMatch {
	if p.have == nil {
		blocks := p.side.blocks
		p.have = &lookup{singles: p.singles, blocks: blocks.blocks, bits: blocks.bits, open: blocks.open}
		p.known = map[netip.Addr][]ruleMatch{}
	}
	raw := slices.Clone(p.singles(a))
	if p.side.orderedRules.dir == Egress {
		b := builder{view: p.view, subject: p.subject, dir: Egress, orderedRules: &p.side.orderedRules, raw: raw}
		for _, key := range p.view.PortsOf(a) {
			if e := b.view.EmptyPort(key); e != nil {
				b.emptyPort(p.have, e)
			} else if b.isRelevantPort(p.have, key) {
				b.port(p.have, key)
			}
		}
		b.nodePorts(p.have, a)
		raw = b.raw
		p.deniedBackends = append(p.deniedBackends, b.deniedBackends...)
	}
	slices.SortFunc(raw, compareMatches)
	return raw
}
