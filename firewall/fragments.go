package firewall

import (
	"time"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// Later fragments carry no ports, so what lets one pass is a first one, which was judged by its own.
//
// In the namespace nothing needs to be remembered. Both families come to output whole, but for what a raw
// socket makes up, which the guard looks at; IPv4 comes to input whole. IPv6 comes there in fragments, and
// is put together only where the first one came through. They are let through before anything else: the
// kernel's shortest way to read ports (nft_payload_fast_eval) takes the bytes of a later one for ports.
//
// At the guard real fragments pass, first ones first, because the sender's kernel makes them in one go.
// Each first one that is allowed opens the way for the rest of its packet, for a moment.

const (
	// fragmentsSize and fragmentsTime bound how many packets in fragments are remembered. A second is enough
	// for 64 KiB at half a megabit per second, and no longer than a right may last that was taken away.
	fragmentsSize = 65535
	fragmentsTime = time.Second
)

// fragments are packets that have begun to leave in fragments. IPv6 has an identification that does not
// depend on the protocol (RFC 8200, 4.5; RFC 791, 3.2).
func (s ruleFamily) fragments() *Set {
	k := s.flowKey()
	if s.v6 {
		k = Key{IPv6Addr, FragmentID}
	}
	return &Set{Name: "pieces" + s.digit(), Key: k, Dynamic: true, Size: fragmentsSize, Timeout: fragmentsTime,
		Comment: "peer . packet: later fragments may follow"}
}

// fragmentPeers is the fallback of fragments. It records only the peer of a packet that did not fit.
func (s ruleFamily) fragmentPeers() *Set {
	return &Set{Name: spillPrefix + "pieces" + s.digit(), Key: Key{s.addrPart()}, Dynamic: true, Size: spillSize, Timeout: fragmentsTime,
		Comment: "peers of packets that did not fit in pieces" + s.digit()}
}

// packet is the key by which fragments of one packet know each other.
func (s ruleFamily) packet() key {
	s.familyKnown = false // else nft has no name for the identification
	if s.v6 {
		return s.key(s.addr(false), fragmentField("frag id", 4, 4))
	}
	return s.key(s.addr(false), protocolField(), packetField("ip id", expr.PayloadBaseNetworkHeader, 4, 2))
}

// fragmentField is a field of IPv6's fragment header.
func fragmentField(text string, offset, length uint32) field {
	return field{text, 4, func(r uint32) expr.Any {
		return &expr.Exthdr{DestRegister: r, Type: unix.IPPROTO_FRAGMENT, Offset: offset, Len: length, Op: expr.ExthdrOpIpv6}
	}}
}

// inFragments matches every fragment of IPv4: more follow, or it is not the first. It is met by every
// frame, see [ruleFamily.known].
func inFragments() nft.Clause {
	return nft.Clause{Text: "@nh,48,16 & 0x3fff != 0x0", Exprs: []expr.Any{payload(expr.PayloadBaseNetworkHeader, 6, 2),
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 2, Mask: []byte{0x3f, 0xff}, Xor: []byte{0, 0}},
		unequal(0, 0)}}
}

// laterFragment matches the fragments after the first, which carry no transport header.
func (s ruleFamily) laterFragment() nft.Clause {
	if s.v6 {
		return nft.Clause{Text: "frag frag-off != 0", Exprs: []expr.Any{
			fragmentField("", 2, 2).load(1),
			&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 2, Mask: []byte{0xff, 0xf8}, Xor: []byte{0, 0}},
			unequal(0, 0)}}
	}
	return nft.Clause{Text: "ip frag-off & 8191 != 0", Exprs: append(s.family("").Exprs,
		payload(expr.PayloadBaseNetworkHeader, 6, 2),
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 2, Mask: []byte{0x1f, 0xff}, Xor: []byte{0, 0}},
		unequal(0, 0))}
}

// moreFragments matches the fragments of IPv6 before the last.
func moreFragments() nft.Clause {
	return nft.Clause{Text: "frag more-fragments 1", Exprs: []expr.Any{fragmentField("", 3, 1).load(1),
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 1, Mask: []byte{1}, Xor: []byte{0}}, equal(1)}}
}

// fragmentChains judge fragments that leave: later ones by what is remembered, first ones as pairChain and
// messageChain judge whole packets.
func (g guard) fragmentChains(s ruleFamily) []*Chain {
	name := "pieces" + s.digit()
	judge, icmp, first := &Chain{Name: name}, &Chain{Name: name + "_icmp"}, &Chain{Name: name + "_first"}
	judge.Add("", s.laterFragment(), s.packet().in(name), accept())
	named := ruleFamily{v6: s.v6, netdev: s.netdev}
	peer := named.key(named.addr(false))
	judge.Add("", s.laterFragment(), peer.in(spillPrefix+name), accept())
	judge.Add("", s.laterFragment(), goTo("raw"))
	g.pairRules(s, judge, goTo(first.Name))
	g.messageRules(s, icmp, goTo(first.Name))
	first.Add("", s.packet().refresh(name, 0), accept())
	first.Add("", peer.refresh(spillPrefix+name, 0), accept())
	for _, c := range []*Chain{judge, icmp, first} {
		c.Add("", goTo("raw"))
	}
	return append(g.fallback(s, name, goTo(first.Name)).chains(), judge, icmp, first)
}
