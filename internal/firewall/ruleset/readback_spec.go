package ruleset

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// RecoverSpec reconstructs the spec of have, a ruleset that was read from the kernel. inside is the table of have in the
// workload's namespace. The candidate is the spec of want, with the sides, groups and layout found in inside. It becomes
// the spec of have only if it compiles to the chains of inside. RecoverSpec does nothing if neither ruleset has denials.
func RecoverSpec(have *Ruleset, inside *nft.Table, want *Ruleset) {
	if inside == nil || inside.Foreign != "" {
		return
	}
	wantDenies := want.spec.Sides.Egress.Denied.Len()+want.spec.Sides.Ingress.Denied.Len() > 0
	if !wantDenies && !tableDenies(inside) {
		return
	}
	spec := want.spec
	spec.groups = GroupsIn(inside)
	spec.layout = readLayout(inside)
	spec.Sides.Egress = ReadSide(inside, policy.Egress, want.spec.Sides.Egress)
	spec.Sides.Ingress = ReadSide(inside, policy.Ingress, want.spec.Sides.Ingress)
	if nft.SameChains(inside, namespaceTable(spec, nil)) {
		have.spec = spec
	}
}

// tableDenies reports whether a deny set of the table has elements.
func tableDenies(t *nft.Table) bool {
	return slices.ContainsFunc(t.Sets, func(s *nft.Set) bool { return IsDenySet(s.Name) && len(s.Elements()) > 0 })
}

// tableIsolates reports whether a table isolates a direction. An open side has no sets of permissions.
func tableIsolates(t *nft.Table, d policy.Direction) bool { return t.Set(d.String()+"4") != nil }

// hasPermissions reports whether a table isolates any direction.
func hasPermissions(t *nft.Table) bool {
	return tableIsolates(t, policy.Egress) || tableIsolates(t, policy.Ingress)
}

// ReadSide reconstructs a side from the sets of a table. Properties that the sets do not show are copied from like.
func ReadSide(t *nft.Table, d policy.Direction, like policy.Side) policy.Side {
	var entries, denied []policy.Entry
	for _, s := range Families {
		n := d.String() + s.Digit()
		entries = append(entries, s.recordedBlocks(t, d).entries(s)...)
		for _, suffix := range setSuffixes {
			entries = append(entries, s.entries(t.Set(n+suffix))...)
			denied = append(denied, s.entries(t.Set(n+DenySuffix+suffix))...)
		}
	}
	for _, g := range GroupsIn(t) {
		for _, member := range (Family{V6: g.v6()}).entries(t.Set(g.Name)) {
			for p := range g.permissions(d) {
				e := p.entry()
				e.Peer = member.Peer
				entries = append(entries, e)
			}
		}
	}
	return policy.Side{
		Isolated: tableIsolates(t, d),
		Entries:  policy.ListOf(entries...),
		Denied:   policy.ListOf(denied...),
		Names:    like.Names,
		OnDeny:   like.OnDeny,
	}
}

// entries converts the elements of a set to entries. The container may have replaced the set while it had no owner, so
// a set of another type counts as empty.
func (s Family) entries(set *nft.Set) (out []policy.Entry) {
	if set == nil || set.Dynamic || !s.isEntryKey(set.Key) {
		return nil
	}
	size := set.Key[0].Padded()
	add := func(from, to netip.Addr, e policy.Entry) {
		for _, p := range (span{from, to}).prefixes() {
			e.Peer = p
			out = append(out, e)
		}
	}
	for _, e := range set.Elements() {
		end := e.End
		if end == "" {
			end = e.Key
		}
		from, okFrom := netip.AddrFromSlice([]byte(e.Key[:min(size, len(e.Key))]))
		to, okTo := netip.AddrFromSlice([]byte(end[:min(size, len(end))]))
		if !okFrom || !okTo {
			continue // added by another program
		}
		lo := e.Key[size:]
		hi := end[size:]
		switch {
		case len(set.Key) == 1:
			add(from, to, policy.Entry{})
		case len(set.Key) == len(s.icmpKey()):
			add(from, to, policy.Entry{Protocol: s.ICMP(), Port: uint16(lo[0]), EndPort: uint16(hi[0])})
		default:
			ports := interval{
				protoLo: lo[0],
				protoHi: hi[0],
				portLo:  binary.BigEndian.Uint16([]byte(lo[4:])),
				portHi:  binary.BigEndian.Uint16([]byte(hi[4:])),
			}
			add(from, to, ports.entry())
		}
	}
	return out
}

// isEntryKey reports whether one of the sets of [Family.entrySets] has this type of key.
func (s Family) isEntryKey(k nft.Key) bool {
	return slices.Equal(k, nft.Key{s.AddrPart()}) || slices.Equal(k, s.FlowKey()) || slices.Equal(k, s.icmpKey())
}

// entry returns the protocols and ports of an interval, without a peer.
func (b interval) entry() policy.Entry {
	switch {
	case b.everyProtocol():
		return policy.Entry{}
	case b.protoLo != b.protoHi:
		return policy.Entry{Protocol: identity.Protocol(b.protoLo), EndProtocol: identity.Protocol(b.protoHi)}
	}
	return policy.Entry{Protocol: identity.Protocol(b.protoLo), Port: b.portLo, EndPort: b.portHi}
}

// prefixes returns the fewest CIDR blocks that cover the span.
func (s span) prefixes() []netip.Prefix { return netipx.IPRangeFrom(s.lo, s.hi).Prefixes() }
