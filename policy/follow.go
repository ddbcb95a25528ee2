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
	worldChanged := d.World && s.orderedRules.hasPeer((*peer).isWorld)
	clusterChanged := d.Cluster && s.orderedRules.hasPeer((*peer).isCluster)
	if d.Whole || worldChanged || clusterChanged {
		return nil, false
	}
	if !subject.ResolversKnown() && !slices.Equal(from.KnownResolvers(), to.KnownResolvers()) {
		return nil, false
	}
	addrs := changedAddrs(d, s.orderedRules.dir, subject, older, newer)
	worthPatching := len(addrs) <= max(64, (s.Entries.Len()+s.Denied.Len())/4)
	return addrs, worthPatching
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
		for _, a := range out { // the loop does not visit the addresses that note appends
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
