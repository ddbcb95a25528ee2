package ruleset

import (
	"github.com/google/nftables/expr"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// An ICMP error quotes the IP header and eight more bytes of the packet that caused it (RFC 792; RFC 4443, 2.4). A
// forged error can end or slow a connection. A workload is not a router, so the guard passes only errors about packets
// that the peer was allowed to send to it.

// quotedFields are the fields of the packet that an error quotes.
type quotedFields struct{ version, daddr, protocol, sport, dport Field }

func (s Family) quote() quotedFields {
	at := func(offset, length int) Field {
		offset += 8 // the ICMP header
		return packetField(bits("th", offset, length), expr.PayloadBaseTransportHeader, offset, length)
	}
	if s.V6 {
		return quotedFields{version: at(0, 1), daddr: at(24, 16), protocol: at(6, 1), sport: at(40, 2), dport: at(42, 2)}
	}
	// These offsets assume an IPv4 header without options.
	return quotedFields{version: at(0, 1), daddr: at(16, 4), protocol: at(9, 1), sport: at(20, 2), dport: at(22, 2)}
}

// errorChain handles the ICMP errors that the workload sends about packets to its own addresses. It accepts the errors
// with which ingress policy rejects a packet, and sends the others to quotedChain.
func (g guard) errorChain(s Family) *nft.Chain {
	c := &nft.Chain{Name: "pair" + s.Digit() + "_errors"}
	daddr := s.quote().daddr
	for _, a := range g.addrs(s.V6) {
		own := nft.Clause{Text: hexText(daddr.Text, a.AsSlice()), Exprs: []expr.Any{daddr.Load(1), Equal(a.AsSlice()...)}}
		if Rejects(g.spec, policy.Ingress) {
			c.Add("rejection by policy", s.adminProhibited(), own, Accept())
		}
		c.Add("ICMP error for a packet to "+a.String(), own, GoTo("pair"+s.Digit()+"_quoted"))
	}
	return c
}

// quotedChain accepts an error if the quoted packet is an allowed request or response.
func (g guard) quotedChain(s Family) *nft.Chain {
	c := &nft.Chain{Name: "pair" + s.Digit() + "_quoted"}
	quoted := s.quote()
	if !s.V6 {
		hasOptions := s.known().Key(quoted.version).IsNot("0x45", []byte{0x45})
		c.Add("the quoted packet has IP options", hasOptions, Drop())
	}
	for _, d := range []policy.Direction{policy.Ingress, policy.Egress} {
		at := PairAt{s.DstAddr(), quoted.protocol, quoted.dport}
		if d == policy.Egress {
			at.Port = quoted.sport
		}
		addEach(s.exact(g.spec, d, at), Accept(), c.Add)
		addEach(s.nonExact(g.spec, d, at), Accept(), c.Add)
	}
	return c
}

// errorTypes matches the ICMP types that report errors.
func (s Family) errorTypes() []nft.Clause {
	if s.V6 {
		return []nft.Clause{s.ICMPType(1, 4)}
	}
	return []nft.Clause{s.ICMPType(3, 3), s.ICMPType(11, 12)}
}
