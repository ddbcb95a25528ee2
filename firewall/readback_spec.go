package firewall

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// readSpec works out what the rules that were read from the kernel were made from, as far as [stepsTo]
// must know: after a restart nobody else knows. It needs to only where something is denied, before or
// after; then it is the spec whose chains are the very ones that are there, or none.
func (ns *Namespace) readSpec(want *Ruleset) {
	have := ns.have
	if have == nil || have.spec.Mode != 0 || want.spec.Mode != policy.Enforce {
		return
	}
	inside := have.table(ns.placed(&Ruleset{Tables: want.Tables[:1]}).Tables[0])
	if inside == nil || inside.Foreign != "" || !tableDenies(inside) && want.spec.Sides.Egress.Denied.Len()+want.spec.Sides.Ingress.Denied.Len() == 0 {
		return
	}
	spec := want.spec
	spec.groups = groupsIn(inside)
	spec.Sides.Egress = readSide(inside, policy.Egress, want.spec.Sides.Egress)
	spec.Sides.Ingress = readSide(inside, policy.Ingress, want.spec.Sides.Ingress)
	if nft.SameChains(inside, namespaceTable(spec, nil)) {
		have.spec = spec
	}
}

// ActiveSides returns the policy that the namespace applies, or open sides if it is in another mode. Before the first
// Apply it is reconstructed from the kernel's sets, and has only entries and denials, without rule names.
func (ns *Namespace) ActiveSides(mode policy.Mode) policy.Sides {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	if ns.have.spec.Mode == mode {
		return ns.have.spec.Sides
	}
	t := ns.have.table(ns.ownTable())
	if t == nil { // older kernels delete it when the daemon and the holder have both stopped
		t = ns.standby.copyOf(ns.ownTable())
	}
	if t == nil || t.Foreign != "" || (t.Chain("in4_alert") != nil || t.Chain("out4_alert") != nil) != (mode == policy.AlertMode) {
		return policy.Sides{}
	}
	return policy.Sides{Egress: readSide(t, policy.Egress, policy.Side{}), Ingress: readSide(t, policy.Ingress, policy.Side{})}
}

// tableDenies says whether one of the table's sets is of what is denied and holds something.
func tableDenies(t *Table) bool {
	for _, s := range t.Sets {
		if denySet(s.Name) && len(s.Elements()) > 0 {
			return true
		}
	}
	return false
}

// readSide reads a side back from the sets it was made to; like is how it is wanted now, for what no set
// tells.
func readSide(t *Table, d policy.Direction, like policy.Side) policy.Side {
	var entries, denied []policy.Entry
	for _, s := range families {
		n := d.String() + s.digit()
		for _, suffix := range []string{"", "_any", "_nets", "_icmp"} {
			entries = append(entries, s.entries(t.Set(n+suffix))...)
		}
		for _, suffix := range []string{denySuffix, denyPeerSuffix, denyNetsSuffix, denyTypeSuffix} {
			denied = append(denied, s.entries(t.Set(n+suffix))...)
		}
	}
	for _, g := range groupsIn(t) {
		for _, member := range (ruleFamily{v6: g.v6()}).entries(t.Set(g.name)) {
			for p := range g.permissions(d) {
				e := p.entry()
				e.Peer = member.Peer
				entries = append(entries, e)
			}
		}
	}
	return policy.Side{
		Isolated: t.Set(d.String()+"4") != nil, // an open side has no set of what it allows
		Entries:  policy.ListOf(entries...), Denied: policy.ListOf(denied...), Names: like.Names, OnDeny: like.OnDeny,
	}
}

// entries are a set's elements as what they were made from. The container may have replaced the set while it had no
// owner, so one of another type counts as empty.
func (s ruleFamily) entries(set *Set) (out []policy.Entry) {
	if set == nil || set.Dynamic || !slices.ContainsFunc([]Key{{s.addrPart()}, s.flowKey(), s.icmpKey()}, func(k Key) bool { return slices.Equal(k, set.Key) }) {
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
			continue // an element that is not ours
		}
		lo, hi := e.Key[size:], end[size:]
		switch {
		case len(set.Key) == 1:
			add(from, to, policy.Entry{})
		case len(set.Key) == len(s.icmpKey()):
			add(from, to, policy.Entry{Protocol: s.icmp(), Port: uint16(lo[0]), EndPort: uint16(hi[0])})
		default:
			add(from, to, interval{span{}, lo[0], hi[0], binary.BigEndian.Uint16([]byte(lo[4:])), binary.BigEndian.Uint16([]byte(hi[4:]))}.entry())
		}
	}
	return out
}

// entry returns the protocols and ports of an interval, without a peer.
func (b interval) entry() policy.Entry {
	switch {
	case b.protoLo == 0 && b.protoHi == 255:
		return policy.Entry{}
	case b.protoLo != b.protoHi:
		return policy.Entry{Protocol: identity.Protocol(b.protoLo), EndProtocol: identity.Protocol(b.protoHi)}
	}
	return policy.Entry{Protocol: identity.Protocol(b.protoLo), Port: b.portLo, EndPort: b.portHi}
}

// prefixes returns the fewest CIDR blocks that cover the span.
func (s span) prefixes() []netip.Prefix { return netipx.IPRangeFrom(s.lo, s.hi).Prefixes() }
