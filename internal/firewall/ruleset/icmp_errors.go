package ruleset

import (
	"github.com/google/nftables/expr"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// An error of ICMP quotes the packet that it is about: its IP header and eight bytes (RFC 792; RFC 4443,
// 2.4). A workload may tell its peers of errors about what they sent to it on an allowed pair. That is
// all that their kernels would believe; an error that a raw socket makes up can end or slow the
// connections of who believes it. A workload is on no path, so that nobody else has sent it what could
// go wrong.

// quote says where in an error the quoted packet is.
func (s Family) quote() (version, daddr, protocol, sport, dport Field) {
	at := func(offset, length int) Field {
		offset += 8
		return packetField(bits("th", offset, length), expr.PayloadBaseTransportHeader, offset, length)
	}
	if s.V6 {
		return at(0, 1), at(24, 16), at(6, 1), at(40, 2), at(42, 2)
	}
	// Without options in it: version 4, header of five words.
	return at(0, 1), at(16, 4), at(9, 1), at(20, 2), at(22, 2)
}

// errorChain lets a workload tell of errors about packets to its own addresses, and who was refused
// that it was.
func (g guard) errorChain(s Family) *nft.Chain {
	c := &nft.Chain{Name: "pair" + s.Digit() + "_errors"}
	_, daddr, _, _, _ := s.quote()
	for _, a := range g.addrs(s.V6) {
		own := nft.Clause{Text: hexText(daddr.Text, a.AsSlice()), Exprs: []expr.Any{daddr.Load(1), Equal(a.AsSlice()...)}}
		if Rejects(g.spec, policy.Ingress) {
			c.Add("refused", s.adminProhibited(), own, Accept())
		}
		c.Add("about a packet to "+a.String(), own, GoTo("pair"+s.Digit()+"_quoted"))
	}
	return c
}

// quotedChain judges the pair of the quoted packet: the peer asked, or it answered.
func (g guard) quotedChain(s Family) *nft.Chain {
	c := &nft.Chain{Name: "pair" + s.Digit() + "_quoted"}
	version, _, protocol, sport, dport := s.quote()
	if !s.V6 {
		c.Add("options", nft.Clause{Text: version.Text + " != 0x45", Exprs: []expr.Any{version.Load(1), Unequal(0x45)}}, Drop())
	}
	for _, d := range []policy.Direction{policy.Ingress, policy.Egress} {
		at := PairAt{s.Addr(false), protocol, dport}
		if d == policy.Egress {
			at.Port = sport
		}
		addEach(s.exact(g.spec, d, at), Accept(), c.Add)
		addEach(s.wide(g.spec, d, at), Accept(), c.Add)
	}
	return c
}

// errorTypes are the messages that tell of errors.
func (s Family) errorTypes() []nft.Clause {
	if s.V6 {
		return []nft.Clause{s.ICMPType(1, 4)}
	}
	return []nft.Clause{s.ICMPType(3, 3), s.ICMPType(11, 12)}
}
