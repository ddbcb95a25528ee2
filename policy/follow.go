package policy

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// follow updates the side from one view to another, which may be older. It returns s itself if
// nothing differs. It returns false if a full compilation is needed.
func (s *compiledSide) follow(from, to *identity.View, subject *identity.Workload) (*compiledSide, bool) {
	addrs, ok := s.changes(from, to, subject)
	if !ok {
		return nil, false
	}
	if len(addrs) == 0 {
		return s, true
	}
	return s.patched(s.patcher(to, subject), addrs, &[2]splices{})
}

// changes returns the sorted addresses whose entries may differ between two views. It returns false if a full
// compilation is needed, or cheaper.
func (s *compiledSide) changes(from, to *identity.View, subject *identity.Workload) ([]netip.Addr, bool) {
	if s.orderedRules.noPolicy || from.Generation == to.Generation {
		return nil, true
	}
	older := from
	newer := to
	if older.Generation > newer.Generation {
		older, newer = newer, older
	}
	d := newer.Since(older.Generation)
	if d.Whole || d.World && s.orderedRules.hasPeer((*peer).isWorld) || d.Cluster && s.orderedRules.hasPeer((*peer).isCluster) {
		return nil, false
	}
	if !subject.ResolversKnown() && !slices.Equal(from.KnownResolvers(), to.KnownResolvers()) {
		return nil, false
	}
	addrs := changedAddrs(d, s.orderedRules.dir, subject, older, newer)
	return addrs, len(addrs) <= max(64, (s.Entries.Len()+s.Denied.Len())/4)
}

func (l *orderedRules) hasPeer(is func(*peer) bool) (found bool) {
	l.each(func(r *rule, _ bool, _ int32) {
		for i := range r.peers {
			found = found || is(&r.peers[i])
		}
	})
	return found
}

func (p *peer) isWorld() bool { return p.network == NetworkWorld }

func (p *peer) isDNS() bool { return p.network == NetworkDNS }

// isCluster reports whether the peer includes [identity.View.Cluster] and [identity.View.PodRanges].
func (p *peer) isCluster() bool { return p.network == NetworkCluster || p.wholeCluster() }

// changedAddrs returns the sorted addresses whose matches may differ between two views: those of
// the workloads, nodes and Services that changed, and of the Services in front of them.
func changedAddrs(d identity.Delta, dir Direction, subject *identity.Workload, views ...*identity.View) []netip.Addr {
	out := slices.Clone(d.Hosts)
	for _, x := range d.Changes {
		for _, w := range []*identity.Workload{x.Before, x.After} {
			if w != nil && !w.HostNetwork {
				out = append(out, w.Addrs...)
			}
		}
	}
	for _, w := range d.Backends {
		out = append(out, w.Addrs...)
	}
	note := func(key identity.VIPKey) { out = append(out, key.Addr) }
	if dir == Egress {
		for _, a := range out {
			for _, v := range views {
				v.Fronts(identity.Single(a), note)
				v.FormerFronts(a, note)
			}
		}
	}
	for _, key := range d.VIPs {
		note(key)
	}
	if dir == Ingress && slices.ContainsFunc(subject.Addrs, func(a netip.Addr) bool { return slices.Contains(out, a) }) {
		out = append(out, identity.HairpinSources()...) // the subject may have joined or left a Service
	}
	if dir == Egress && slices.ContainsFunc(views, func(v *identity.View) bool { return changesNodePorts(d, out, v) }) {
		for _, v := range views {
			out = append(out, v.PortHosts(subject)...)
		}
	}
	return sortedAddrs(out)
}

func sortedAddrs(addrs []netip.Addr) []netip.Addr {
	slices.SortFunc(addrs, netip.Addr.Compare)
	return slices.Compact(addrs)
}

// patched returns the side with the entries of the sorted addrs replaced by those that p gives, or s itself if they are
// the same. It returns false if a full compilation is needed. last caches the previous splices of Entries and Denied.
func (s *compiledSide) patched(p *patcher, addrs []netip.Addr, last *[2]splices) (*compiledSide, bool) {
	if s.flat.namesVary && len(addrs) > 0 {
		return nil, false
	}
	entries := patch{}
	denied := patch{}
	for _, a := range addrs {
		allow, deny, ok := p.entries(a)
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
	out.Entries = entries.apply(s.Entries, &last[0])
	out.Denied = denied.apply(s.Denied, &last[1])
	out.DeniedBackends = backends
	return &out, true
}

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
	f := p.side.flat
	if f.isNearHole(a) {
		return nil, nil, false
	}
	again := slices.ContainsFunc(raw, func(p ruleMatch) bool { return p.action != ActionDeny })
	around := defaultRanges(f.open, f.base[familyOfAddr(a)])
	for _, bits := range p.have.bits { // from the widest block to the narrowest
		prefix, err := a.Prefix(bits)
		if err != nil {
			break
		}
		x := f.blocks[prefix]
		if x == nil {
			continue
		}
		if x.denies && (again && !x.allowedInside.IsValid() || !again && x.allowedInside == identity.Single(a)) {
			return nil, nil, false
		}
		around = x.portRanges
	}
	if len(raw) == 0 {
		return nil, nil, true
	}
	one := resolution{open: f.open, base: f.base, names: f.names, places: f.places, blocks: f.blocks, readOnly: true}
	if one.single(identity.Single(a), p.view.Owner(a) != nil, raw, around); len(one.holed) > 0 {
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
