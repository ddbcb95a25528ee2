package ruleset

import (
	"net/netip"
	"slices"
	"time"

	"go4.org/netipx"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// PortKeySize is the length of protocol . port, the last part of the keys of the set "served" and its fallbacks.
const PortKeySize = 8

// KeyBuilder collects keys of equal length in one buffer, so that ten thousand of them cost a few allocations.
type KeyBuilder struct {
	Buf  []byte
	keys int // the number of complete keys in Buf
}

// Addr appends an address.
func (p *KeyBuilder) Addr(a netip.Addr) {
	if a.Is4() {
		b := a.As4()
		p.Buf = append(p.Buf, b[:]...)
		return
	}
	b := a.As16()
	p.Buf = append(p.Buf, b[:]...)
}

// Proto appends a protocol or an ICMP type.
func (p *KeyBuilder) Proto(n uint8) { p.Buf = append(p.Buf, n, 0, 0, 0) }

// Port appends a port.
func (p *KeyBuilder) Port(n uint16) { p.Buf = append(p.Buf, byte(n>>8), byte(n), 0, 0) }

// Done ends the current key.
func (p *KeyBuilder) Done() { p.keys++ }

// Keys returns the collected keys as sorted elements. If interval is set, each pair of keys becomes the start and end
// of one element.
func (p *KeyBuilder) Keys(interval bool) []nft.Element {
	if p.keys == 0 {
		return nil
	}
	size := len(p.Buf) / p.keys
	out := make([]nft.Element, 0, p.keys)
	for rest := string(p.Buf); rest != ""; {
		e := nft.Element{Key: rest[:size]}
		rest = rest[size:]
		if interval {
			e.End = rest[:size]
			rest = rest[size:]
		}
		out = append(out, e)
	}
	// Entries are usually sorted already.
	if !slices.IsSortedFunc(out, nft.Element.Compare) {
		nft.SortElements(out)
	}
	return slices.Compact(out)
}

// hasBlocks reports whether a list has entries for the interval set of this family.
func (s Family) hasBlocks(l policy.List) bool {
	return l.Has(s.V6, policy.FormBlock)+l.Has(s.V6, policy.FormRange) > 0
}

// icmpInterval returns the interval of an ICMP entry, with the types in the port fields. An entry for all types gets
// the full port range, 0 to 65535.
func icmpInterval(e policy.Entry) interval {
	b := interval{
		span:    span{e.Peer.Masked().Addr(), netipx.PrefixLastIP(e.Peer)},
		protoLo: 1,
		protoHi: 1,
		portLo:  e.Port,
		portHi:  e.EndPort,
	}
	if b.portLo == 0 && b.portHi >= 255 {
		b.portHi = 65535
	}
	return b
}

// Timeouts of dynamic sets.
const (
	deniedTime      = nftnames.DeniedTimeout * time.Second
	udpResponseTime = nftnames.UDPTimeout * time.Second
	udpCacheTime    = nftnames.UDPCacheTimeout * time.Second
	// SynTime is how long a SYN is recorded if no other segment follows. ReplyAllowedTime is how long a client may be
	// silent before a server with isolated egress can no longer send to it.
	SynTime          = time.Minute
	ReplyAllowedTime = 24 * time.Hour
)

// AddrPart returns the key type of an address.
func (s Family) AddrPart() nft.Part {
	if s.V6 {
		return nft.IPv6Addr
	}
	return nft.IPv4Addr
}

// FlowKey is peer . protocol . port.
func (s Family) FlowKey() nft.Key { return nft.Key{s.AddrPart(), nft.InetProto, nft.InetService} }

func (s Family) icmpKey() nft.Key {
	if s.V6 {
		return nft.Key{nft.IPv6Addr, nft.ICMPv6Type}
	}
	return nft.Key{nft.IPv4Addr, nft.ICMPType}
}

// policySets returns the sets of permissions and denials of both sides.
func (s Family) policySets(spec Spec, sides []Side) []*nft.Set {
	var out []*nft.Set
	for _, side := range sides {
		out = append(out, s.AllowSets(side.Dir, side.Allowed)...)
		if has := spec.denies(side.Dir, s.V6); has != 0 {
			out = append(out, s.DenySets(side.Dir, has, side.Denied)...)
		}
	}
	if AllowsNames(spec) {
		out = append(out, s.nameSets()...)
	}
	return out
}

// AllowSets returns the sets of a direction's permissions.
func (s Family) AllowSets(d policy.Direction, w *Entries) []*nft.Set {
	return s.entrySets(d.String()+s.Digit(), w)
}

// entrySets returns the four sets that hold a list of entries: exact keys, whole peers, blocks and ranges, and ICMP
// types. n is the name of the first and the prefix of the others.
func (s Family) entrySets(n string, w *Entries) []*nft.Set {
	return []*nft.Set{
		{Name: n, Key: s.FlowKey(), Source: s.from(w, portForms)},
		{Name: n + "_any", Key: nft.Key{s.AddrPart()}, Source: s.from(w, wholePeerForms), Comment: "every protocol and port"},
		{Name: n + "_nets", Key: s.FlowKey(), Interval: true, Source: s.from(w, blockForms)},
		{Name: n + "_icmp", Key: s.icmpKey(), Interval: true, Source: s.from(w, typeForms)},
	}
}

// replyAllowed returns the set that records incoming requests for their responses.
func (s Family) replyAllowed() *nft.Set {
	return &nft.Set{
		Name:    "served" + s.Digit(),
		Key:     s.FlowKey(),
		Dynamic: true,
		Size:    nftnames.ReplyAllowedSize,
		Timeout: udpResponseTime,
		Comment: "peer . protocol . own port: may be answered",
	}
}

// DynamicSets returns the dynamic sets of a namespace and family.
func (s Family) DynamicSets() []*nft.Set {
	var out []*nft.Set
	for _, d := range []policy.Direction{policy.Egress, policy.Ingress} {
		seen := &nft.Set{
			Name:    nftnames.SeenSet(d, s.Version()),
			Key:     s.FlowKey(),
			Dynamic: true,
			Size:    nftnames.SeenSize,
			Timeout: nftnames.SeenTime,
			Counted: true,
		}
		denied := &nft.Set{
			Name:    nftnames.DeniedSet(d, s.Version()),
			Key:     s.FlowKey(),
			Dynamic: true,
			Size:    nftnames.DeniedSize,
			Timeout: deniedTime,
			Counted: true,
		}
		out = slices.Concat(out, WithSpare(seen), WithSpare(denied))
	}
	for _, replies := range []*nft.Set{s.replyAllowed(), s.pendingRequests()} {
		out = append(out, replies, SpillSet(replies), LocalPortsSet(replies))
	}
	return append(out, s.udpCaches()...)
}

// pendingRequests returns the set that records outgoing UDP requests for their responses.
func (s Family) pendingRequests() *nft.Set {
	return &nft.Set{
		Name:    "clients" + s.Digit(),
		Key:     nft.Key{s.AddrPart(), nft.InetService, nft.InetService},
		Dynamic: true,
		Size:    nftnames.UDPPendingSize,
		Timeout: udpResponseTime,
		Comment: "peer . peer's port . own port: may answer",
	}
}

// udpCaches returns the sets of the recently allowed UDP flows of both directions.
func (s Family) udpCaches() []*nft.Set {
	out := &nft.Set{
		Name:    UDPCacheOut + s.Digit(),
		Key:     nft.Key{s.AddrPart(), nft.InetService, nft.InetService},
		Dynamic: true,
		Size:    nftnames.UDPCacheSize,
		Timeout: udpCacheTime,
		Comment: "peer . peer's port . own port: datagrams that were let out",
	}
	in := &nft.Set{
		Name:    UDPCacheIn + s.Digit(),
		Key:     nft.Key{s.AddrPart(), nft.InetService},
		Dynamic: true,
		Size:    nftnames.UDPCacheSize,
		Timeout: udpCacheTime,
		Comment: "peer . own port: datagrams that were let in",
	}
	return []*nft.Set{out, in}
}
