package ruleset

import (
	"time"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// Later fragments have no ports, so they pass only if the first fragment of their packet does.
//
// The namespace needs no state for this. Packets reach the output hook unfragmented, except those from raw sockets,
// which the guard filters. IPv4 is reassembled before the input hook. IPv6 is reassembled after it, which succeeds only
// if the first fragment was accepted. Later fragments are accepted before the policy rules, because the kernel's fast
// path for reading ports (nft_payload_fast_eval) would interpret their data as ports.
//
// The guard sees real fragments, in order, because the sender's kernel creates them together. An allowed first fragment
// admits the rest of its packet for a short time.

const (
	// fragmentsSize and FragmentsTime limit the records of fragmented packets. One second is enough for 64 KiB at half
	// a megabit per second, and short enough that a revocation takes effect promptly.
	fragmentsSize = 65535
	FragmentsTime = time.Second
)

// fragments returns the set of packets whose first fragment was allowed out. The IPv6 key omits the protocol, because
// the identification does not depend on it (RFC 8200, 4.5; RFC 791, 3.2).
func (s Family) fragments() *nft.Set {
	k := s.FlowKey()
	if s.V6 {
		k = nft.Key{nft.IPv6Addr, nft.FragmentID}
	}
	return &nft.Set{
		Name:    "pieces" + s.Digit(),
		Key:     k,
		Dynamic: true,
		Size:    fragmentsSize,
		Timeout: FragmentsTime,
		Comment: "peer . packet: later fragments may follow",
	}
}

// fragmentPeers returns the fallback for a full set of fragments. It records only the peer of each packet.
func (s Family) fragmentPeers() *nft.Set {
	return &nft.Set{
		Name:    SpillPrefix + "pieces" + s.Digit(),
		Key:     nft.Key{s.AddrPart()},
		Dynamic: true,
		Size:    spillSize,
		Timeout: FragmentsTime,
		Comment: "peers of packets that did not fit in pieces" + s.Digit(),
	}
}

// packet returns the key that the fragments of one packet share.
func (s Family) packet() Lookup {
	s.familyKnown = false // with a known family, nft would not print the name of the identification field
	if s.V6 {
		return s.Key(s.DstAddr(), fragmentField("frag id", 4, 4))
	}
	return s.Key(s.DstAddr(), ProtocolField(), packetField("ip id", expr.PayloadBaseNetworkHeader, 4, 2))
}

// fragmentField is a field of IPv6's fragment header.
func fragmentField(text string, offset, length uint32) Field {
	loadField := func(r uint32) expr.Any {
		return &expr.Exthdr{DestRegister: r, Type: unix.IPPROTO_FRAGMENT, Offset: offset, Len: length, Op: expr.ExthdrOpIpv6}
	}
	return Field{Text: text, Size: 4, Load: loadField}
}

// inFragments matches every IPv4 fragment, including the first. Its rule runs for every frame, so it omits the family
// check to save time; see [Family.known].
func inFragments() nft.Clause {
	return nft.Clause{
		Text:  "@nh,48,16 & 0x3fff != 0x0",
		Exprs: []expr.Any{payload(expr.PayloadBaseNetworkHeader, 6, 2), Mask(0x3f, 0xff), Unequal(0, 0)},
	}
}

// laterFragment matches the fragments after the first, which carry no transport header.
func (s Family) laterFragment() nft.Clause {
	if s.V6 {
		return nft.Clause{
			Text:  "frag frag-off != 0",
			Exprs: []expr.Any{fragmentField("", 2, 2).Load(1), Mask(0xff, 0xf8), Unequal(0, 0)},
		}
	}
	return nft.Clause{
		Text:  "ip frag-off & 8191 != 0",
		Exprs: append(s.family("").Exprs, payload(expr.PayloadBaseNetworkHeader, 6, 2), Mask(0x1f, 0xff), Unequal(0, 0)),
	}
}

// skipLaterFragments keeps later fragments from the rules of a chain that record ports. Many kernels read the ports of
// such a fragment from its data or, with IPv6, from its flow label.
func (s Family) skipLaterFragments(c *nft.Chain) {
	c.Add("has no ports to record", s.laterFragment(), Accept())
}

// moreFragments matches all IPv6 fragments except the last of each packet.
func moreFragments() nft.Clause {
	return nft.Clause{Text: "frag more-fragments 1", Exprs: []expr.Any{fragmentField("", 3, 1).Load(1), Mask(1), Equal(1)}}
}

// fragmentChains returns the chains that filter outgoing fragments. First fragments are evaluated like whole packets
// and recorded, and later fragments must match such a record.
func (g guard) fragmentChains(s Family) []*nft.Chain {
	name := "pieces" + s.Digit()
	filter := &nft.Chain{Name: name}
	icmp := &nft.Chain{Name: name + "_icmp"}
	first := &nft.Chain{Name: name + "_first"}
	filter.Add("", s.laterFragment(), s.packet().In(name), Accept())
	family := Family{V6: s.V6, Netdev: s.Netdev}
	peer := family.Key(family.DstAddr())
	filter.Add("", s.laterFragment(), peer.In(SpillPrefix+name), Accept())
	filter.Add("", s.laterFragment(), GoTo("raw"))
	g.pairRules(s, filter, GoTo(first.Name))
	g.messageRules(s, icmp, GoTo(first.Name))
	first.Add("", s.packet().Refresh(name, 0), Accept())
	first.Add("", peer.Refresh(SpillPrefix+name, 0), Accept())
	for _, c := range []*nft.Chain{filter, icmp, first} {
		c.Add("", GoTo("raw"))
	}
	return append(g.fallback(s, name, GoTo(first.Name)).chains(), filter, icmp, first)
}

// noLaterFragment excludes non-first fragments with a single comparison. For IPv6 it excludes all packets in which a
// fragment header directly follows the IPv6 header. An earlier clause must have matched the family.
func (s Family) noLaterFragment() nft.Clause {
	if s.V6 {
		return nft.Clause{
			Text:  "ip6 nexthdr != ipv6-frag",
			Exprs: []expr.Any{payload(expr.PayloadBaseNetworkHeader, 6, 1), Unequal(unix.IPPROTO_FRAGMENT)},
		}
	}
	return nft.Clause{
		Text:  "ip frag-off & 8191 == 0",
		Exprs: []expr.Any{payload(expr.PayloadBaseNetworkHeader, 6, 2), Mask(0x1f, 0xff), Equal(0, 0)},
	}
}
