package policy

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// An external peer matches its CIDRs except for the addresses of pods and nodes. Subtracting those
// addresses would fragment the CIDRs and rewrite them whenever a pod starts. The compiler instead adds
// a marker for each cluster address inside them, which cancels the external matches at that address.
// A pod then costs one hash element, or none if it is in a configured pod block.

// scope says whether a ruleMatch applies to addresses inside the cluster.
type scope uint8

const (
	anywhere      scope = iota
	externalOnly        // the match is canceled wherever a clusterMarker applies
	clusterMarker       // not the match of a rule, but a marker for a prefix that belongs to the cluster
)

// inCluster reports whether an address belongs to a pod or a node.
func inCluster(v *identity.View, a netip.Addr) bool {
	return v.Owner(a) != nil || len(v.NodesAt(a)) > 0 || inBlocks(v.PodBlocks, a)
}

// inSorted reports whether one of the sorted, disjoint prefixes contains an address.
func inSorted(prefixes []netip.Prefix, a netip.Addr) bool { return len(containing(prefixes, a)) > 0 }

// containing returns the prefix that contains an address as a one-element slice, or nil. The prefixes must be sorted
// and disjoint.
func containing(prefixes []netip.Prefix, a netip.Addr) []netip.Prefix {
	i, found := slices.BinarySearchFunc(prefixes, a, func(p netip.Prefix, a netip.Addr) int { return p.Addr().Compare(a) })
	if !found {
		i--
	}
	if i < 0 || !prefixes[i].Contains(a) {
		return nil
	}
	return prefixes[i : i+1]
}

// externalBlocks returns the sorted prefixes of an external peer, before pods and nodes are excluded.
func (p *peer) externalBlocks(v *identity.View) []netip.Prefix {
	switch {
	case !p.isWorld():
		return p.prefixes
	case p.external:
		return v.WorldWithoutAPIServer()
	}
	return v.World()
}

func (p *peer) matchExternal(q *query) matchKind {
	a := q.other.Addr
	matches := inSorted(p.externalBlocks(q.view), a) && !inCluster(q.view, a)
	return matchIf(matches, byAddress)
}

// externalPeer adds the matches of an external peer.
func (b *builder) externalPeer(p *peer, r *rule) {
	b.external = append(b.external, p)
	b.at.scope = externalOnly
	b.blocks(p.externalBlocks(b.view), r)
	b.at.scope = anywhere
}

// world adds the matches of a "world" peer that includes nodes. It compiles the peer as an external peer, and then adds
// back the node addresses that the cluster markers exclude.
func (b *builder) world(p *peer, r *rule) {
	b.externalPeer(p, r)
	add := func(addrs ...netip.Addr) {
		for _, a := range addrs {
			if b.view.InWorld(a) {
				b.single(a, nil, r, byAddress)
			}
		}
	}
	if !b.only.IsValid() {
		for _, addrs := range b.view.AddrsByNode() {
			add(addrs...)
		}
	} else if len(b.view.NodesAt(b.only)) > 0 {
		add(b.only)
	}
}

// markCluster adds a marker for each cluster address that an external peer would otherwise match.
func (b *builder) markCluster() {
	if len(b.external) == 0 {
		return
	}
	v := b.view
	b.at = precedence{scope: clusterMarker}
	for _, block := range v.PodBlocks {
		overlaps := func(p *peer) bool { return slices.ContainsFunc(p.prefixes, block.Overlaps) }
		if slices.ContainsFunc(b.external, overlaps) {
			b.add(block, everyPort, byName)
		}
	}
	mark := func(a netip.Addr) {
		contains := func(p *peer) bool { return inSorted(p.externalBlocks(v), a) }
		if !inBlocks(v.PodBlocks, a) && slices.ContainsFunc(b.external, contains) {
			b.add(identity.Single(a), everyPort, byName)
		}
	}
	if b.only.IsValid() {
		if inCluster(v, b.only) {
			mark(b.only)
		}
		return
	}
	for _, addrs := range v.AddrsByNode() {
		for _, a := range addrs {
			mark(a)
		}
	}
	for a := range v.OwnedOutside(v.PodBlocks) {
		mark(a)
	}
}
