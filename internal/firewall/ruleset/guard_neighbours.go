package ruleset

import (
	"encoding/binary"
	"fmt"
	"net"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// Types of ICMPv6 messages (RFC 4861, RFC 2710, RFC 3810).
const (
	mldQuery         = 130
	mldReport        = 131
	mldDone          = 132
	routerSolicit    = 133
	routerAdvert     = 134
	neighbourSolicit = 135
	neighbourAdvert  = 136
	redirectMessage  = 137
	mld2Report       = 143
)

// Link-layer address options (RFC 4861, 4.6.1).
const (
	sourceLinkLayer = 1
	targetLinkLayer = 2
)

// neighbourChain filters IPv6 frames with the workload's source address. Neighbor discovery may announce only its own
// addresses and MAC. Router messages and routing headers count as foreign.
func (g guard) neighbourChain() *nft.Chain {
	c := &nft.Chain{Name: "sent6"}
	s := Family{V6: true, Netdev: true}
	next := Accept()
	if g.filters() {
		next = GoTo("pair6")
	}
	// In nearly all packets the transport header comes first, which rules out extension headers.
	c.Add("next header tcp", nextHeader(identity.TCP), next)
	c.Add("next header udp", nextHeader(identity.UDP), next)
	c.Add("", routingHeader(), GoTo("spoof"))
	if g.filters() {
		c.Add("", moreFragments(), GoTo("pieces6"))
		c.Add("", s.laterFragment(), GoTo("pieces6"))
	}
	c.Add("", IsNotL4(identity.ICMPv6), next)
	solicitation := s.ICMPType(neighbourSolicit, neighbourSolicit)
	advertisement := s.ICMPType(neighbourAdvert, neighbourAdvert)
	c.Add("", solicitation, s.payloadLength(ndLengthBare), Accept())
	c.Add("", solicitation, s.payloadLength(ndLengthWithMAC), linkLayer(sourceLinkLayer, g.ifc.MAC), Accept())
	for _, a := range g.addrs(ipv6) {
		c.Add("", advertisement, ndTarget(a), s.payloadLength(ndLengthBare), Accept())
		c.Add("", advertisement, ndTarget(a), s.payloadLength(ndLengthWithMAC), linkLayer(targetLinkLayer, g.ifc.MAC), Accept())
	}
	c.Add("", s.ICMPType(mldReport, routerSolicit), s.toMulticast(), Accept())
	c.Add("", s.ICMPType(mld2Report, mld2Report), s.toMulticast(), Accept())
	c.Add("", s.ICMPType(mldQuery, redirectMessage), GoTo("spoof"))
	c.Add("", s.ICMPType(mld2Report, mld2Report), GoTo("spoof"))
	if g.filters() {
		c.Add("", next) // this rule also handles packets without a transport header
		return c
	}
	c.Add("", IsL4(identity.ICMPv6), Accept())
	c.Add("no transport header", GoTo("spoof"))
	return c
}

// nextHeader matches packets whose transport header immediately follows the IPv6 header. Its rule runs for every frame,
// so it omits the family check to save time. Without that check, nft prints an offset instead of "ip6 nexthdr".
func nextHeader(p identity.Protocol) nft.Clause {
	return nft.Clause{
		Text:  fmt.Sprintf("@nh,48,8 %#x", byte(p)),
		Exprs: []expr.Any{payload(expr.PayloadBaseNetworkHeader, 6, 1), Equal(byte(p))},
	}
}

// routingHeader matches packets with a routing header (RFC 8200, 4.4), which can reach hosts other than their
// destination.
func routingHeader() nft.Clause {
	present := &expr.Exthdr{
		DestRegister: 1,
		Type:         unix.IPPROTO_ROUTING,
		Offset:       0,
		Len:          1,
		Flags:        unix.NFT_EXTHDR_F_PRESENT,
		Op:           expr.ExthdrOpIpv6,
	}
	return nft.Clause{Text: "exthdr rt exists", Exprs: []expr.Any{present, Equal(1)}}
}

// Lengths in bytes of the neighbor discovery messages that the guard accepts (RFC 4861, 4.3, 4.4). A longer message could
// carry a second, conflicting option.
const (
	ndLengthBare    = 24 // without options
	ndLengthWithMAC = 32 // with one link-layer address option
)

// payloadLength matches an IPv6 payload length.
func (s Family) payloadLength(n uint16) nft.Clause {
	return nft.Clause{
		Text:  fmt.Sprintf("ip6 length %d", n),
		Exprs: append(s.family("").Exprs, payload(expr.PayloadBaseNetworkHeader, 4, 2), equal16(n)),
	}
}

// linkLayer matches a first option of the given type that holds the MAC.
func linkLayer(option byte, mac net.HardwareAddr) nft.Clause {
	want := make([]byte, 8)
	want[0] = option
	want[1] = 1 // the length, in units of 8 bytes
	copy(want[2:], mac)
	return nft.Clause{
		Text:  fmt.Sprintf("@th,192,64 %#x", binary.BigEndian.Uint64(want)),
		Exprs: []expr.Any{payload(expr.PayloadBaseTransportHeader, 24, 8), Equal(want...)},
	}
}

// toMulticast matches packets to a multicast address.
func (s Family) toMulticast() nft.Clause {
	return nft.Clause{
		Text:  "ip6 daddr ff00::/8",
		Exprs: append(s.family("").Exprs, payload(expr.PayloadBaseNetworkHeader, 24, 1), Equal(0xff)),
	}
}
