package policy

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// A peer that selects all pods matches the pod ranges of Node objects, except for node addresses in those ranges, which
// nodes use as the source when forwarding external traffic. Subtracting these addresses would split each range into
// many blocks, which would cost the kernel as much as listing the pods. The compiler instead adds a marker for each
// such address, which cancels the range's matches at that address.

// rangeRole says how a ruleMatch relates to [identity.View.PodRanges].
type rangeRole uint8

const (
	ofRange    rangeRole = iota + 1 // the match is canceled wherever a nodeMarker applies
	nodeMarker                      // not the match of a rule, but a marker for an address that belongs to a node
)

func isNodeMarker(m ruleMatch) bool { return m.role == nodeMarker }

// inPodRange reports whether a peer that selects all pods matches an address by range, regardless of its owner.
func inPodRange(v *identity.View, a netip.Addr) bool {
	return inSorted(v.Cluster(), a) || (inSorted(v.PodRanges(), a) && len(v.NodesAt(a)) == 0)
}

// cluster adds the cluster's blocks and ranges, and the workloads outside them. It does not iterate over the workloads
// inside them.
func (b *builder) cluster(r *rule) {
	v := b.view
	b.blocks(v.Cluster(), r)
	b.at.role = ofRange
	b.blocks(v.PodRanges(), r)
	b.at.role = 0
	add := func(a netip.Addr) {
		if w := v.OwnerFor(b.subject, a); w != nil && w.ID != b.subject.ID && !inPodRange(v, a) {
			b.single(a, w, r, byName)
		}
		if inSorted(v.PodRanges(), a) && len(v.NodesAt(a)) > 0 {
			b.raw = append(b.raw, ruleMatch{
				peer:       identity.Single(a),
				high:       65535,
				kind:       byName,
				precedence: precedence{rank: rankLast, role: nodeMarker},
			})
		}
	}
	if b.only.IsValid() {
		add(b.only)
		return
	}
	ranges := identity.Union(slices.Concat(v.Cluster(), v.PodRanges()))
	for a := range v.OwnedOutside(ranges) {
		add(a)
	}
	for _, addrs := range v.AddrsByNode() {
		for _, a := range addrs {
			if inSorted(v.PodRanges(), a) {
				add(a)
			}
		}
	}
}

// withoutRanges re-evaluates the port ranges of an address that has a nodeMarker, ignoring the matches that come from
// pod ranges.
func (f *resolution) withoutRanges(a netip.Addr, portRanges []portRange) {
	fresh := defaultRanges(f.open, nil)[0]
	for i := range portRanges {
		c := &portRanges[i]
		c.admin = fresh.admin
		c.rest = fresh.rest
		c.scope = anywhere
	}
	for bits := range a.BitLen() {
		prefix, _ := a.Prefix(bits)
		x := f.blocks[prefix]
		if x == nil {
			continue
		}
		for i := range x.matches {
			if x.matches[i].role != ofRange {
				apply(portRanges, &x.matches[i])
			}
		}
	}
}
