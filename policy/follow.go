package policy

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// follow updates the side from one view to another, which may be older. It returns s itself if
// nothing differs. It returns false if a full compilation is needed.
func (s *compiledSide) follow(from, to *identity.View, subject *identity.Workload) (*compiledSide, bool) {
	if s.orderedRules.noPolicy || from.Generation == to.Generation {
		return s, true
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
	if len(addrs) > 64 && len(addrs) > (s.Entries.Len()+s.Denied.Len())/4 {
		return nil, false
	}
	return s.patched(to, subject, addrs, &[2]splices{})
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
	if dir == Ingress && len(d.VIPs) > 0 && len(subject.Addrs) > 0 {
		out = append(out, identity.HairpinSources()...)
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

// patched returns the side with the sorted addrs recompiled, or s itself if their entries are unchanged. It returns
// false if a full compilation is needed. last caches the previous splices of Entries and Denied for reuse.
func (s *compiledSide) patched(v *identity.View, subject *identity.Workload, addrs []netip.Addr, last *[2]splices) (*compiledSide, bool) {
	if s.flat.namesVary && len(addrs) > 0 {
		return nil, false
	}
	p := patcher{side: s, view: v, subject: subject, known: map[netip.Addr][]ruleMatch{}}
	p.have = &lookup{singles: p.singles, blocks: s.blocks.blocks, bits: s.blocks.bits, open: s.blocks.open}
	entries := patch{}
	denied := patch{}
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
	have    *lookup
	known   map[netip.Addr][]ruleMatch

	deniedBackends []DeniedBackend // the denied backends of the addresses that were processed so far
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

// single returns the entries of one address. ok is false if the enclosing blocks must change too.
func (p *patcher) single(a netip.Addr) (allowed, denied []Entry, ok bool) {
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
