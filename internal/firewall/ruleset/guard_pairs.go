package ruleset

import (
	"github.com/google/nftables/expr"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// pairChain evaluates every frame that a workload sends. Policy must allow its peer and port with the workload as
// either client or server.
func (g guard) pairChain(s Family) *nft.Chain {
	c := &nft.Chain{Name: "pair" + s.Digit()}
	if !s.V6 { // IPv6 fragments are handled by neighbourChain
		c.Add("fragmented packet", inFragments(), GoTo("pieces4"))
	}
	g.likelyResponseRules(s, c)
	g.pairRules(s, c, Accept())
	g.resetRule(s, c.Add)
	c.Add("", GoTo("raw"))
	return c
}

// looksLikeResponse matches packets whose source port is below clientPorts and whose destination port is not.
func looksLikeResponse() nft.Clause {
	return nft.Clause{
		Text:  "@th,0,32 & 0x80008000 == 0x8000",
		Exprs: []expr.Any{payload(expr.PayloadBaseTransportHeader, 0, 4), Mask(0x80, 0, 0x80, 0), Equal(0, 0, 0x80, 0)},
	}
}

// likelyResponseRules duplicate some of pairRules, so that most responses skip the lookup of egress permissions. The
// port numbers affect only the order of the lookups, not the verdict. The rules are inline because a jump to a separate
// chain would cost more than they do.
func (g guard) likelyResponseRules(s Family, c *nft.Chain) {
	add := func(_ string, cl ...nft.Clause) {
		c.Add("likely a response", append([]nft.Clause{looksLikeResponse()}, cl...)...)
	}
	tcpAndUDP := responses()[:2]
	g.exactResponseRules(s, tcpAndUDP, Accept(), add)
	if !g.nonExactPeersAreSingle(s) { // the shortcut pays off only if many responses depend on a record
		recordedResponseRules(s, tcpAndUDP, Accept(), add)
	}
}

// response pairs a protocol with the match for its packets that cannot open a connection.
type response struct {
	proto string
	match nft.Clause
}

func responses() []response {
	return []response{{"tcp", TCPLater()}, {"udp", udp()}, {"sctp", sctpLater("@th,96,8 != 0x1")}}
}

// exactResponseRules add the rules that match a response to a peer that has an exact ingress permission for the
// packet's source port.
func (g guard) exactResponseRules(s Family, kinds []response, end nft.Clause, add addFunc) {
	for _, r := range kinds {
		addEach(s.exact(g.spec, policy.Ingress, s.sentResponse(r.proto), r.match), end, add)
	}
}

// recordedResponseRules add the rules that match a response to a peer whose request to the packet's source port was
// recorded.
func recordedResponseRules(s Family, kinds []response, end nft.Clause, add addFunc) {
	for _, r := range kinds {
		k := s.pair(s.sentResponse(r.proto))
		served := "served" + s.Digit()
		if r.proto == "udp" { // responses renew the record, because a client that receives a stream may send nothing
			add("", r.match, k.renew(served), end)
		} else {
			add("", r.match, k.In(served), end)
		}
	}
}

// pairRules add the rules that apply the verdict end to allowed packets. ICMP continues in a separate chain.
func (g guard) pairRules(s Family, c *nft.Chain, end nft.Clause) {
	addEach(s.exact(g.spec, policy.Egress, s.sentRequest("th")), end, c.Add)
	g.exactResponseRules(s, responses(), end, c.Add)
	recordedResponseRules(s, responses(), end, c.Add)
	c.Add("", IsL4(s.ICMP()), GoTo(c.Name+"_icmp"))
	addEach(s.nonExact(g.spec, policy.Egress, s.sentRequest("th")), end, c.Add)
	for _, r := range responses() {
		c.Add("", r.match, portKey(SrcPort(r.proto)).In(s.ServedPorts()), g.fallback(s, c.Name, end).verdict())
	}
}

// messageChain is like pairChain, for ICMP messages.
func (g guard) messageChain(s Family) *nft.Chain {
	c := &nft.Chain{Name: "pair" + s.Digit() + "_icmp"}
	for _, t := range s.errorTypes() {
		c.Add("", t, JumpTo("pair"+s.Digit()+"_errors"))
	}
	g.messageRules(s, c, Accept())
	c.Add("", GoTo("raw"))
	return c
}

func (g guard) messageRules(s Family, c *nft.Chain, end nft.Clause) {
	_, reply := s.EchoTypes()
	echo := s.Key(s.DstAddr(), ProtocolField(), s.EchoID())
	c.Add("", s.ICMPType(reply, reply), echo.In("served"+s.Digit()), end)
	c.Add("", s.ICMPType(reply, reply), portKey(s.EchoID()).In(s.ServedPorts()), end)
	addEach(s.typesICMP(g.spec, policy.Egress, false), end, c.Add)
	addEach(s.nonExactICMP(g.spec, policy.Egress, false), end, c.Add)
}
