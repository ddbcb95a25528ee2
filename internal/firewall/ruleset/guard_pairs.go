package ruleset

import (
	"net/netip"
	"slices"

	"github.com/google/nftables/expr"

	"github.com/bulkhead-firewall/bulkhead/identity"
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
	if !g.widePeersAreSingle(s) { // the shortcut pays off only if many responses depend on a record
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
	addEach(s.wide(g.spec, policy.Egress, s.sentRequest("th")), end, c.Add)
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
	addEach(s.wideICMP(g.spec, policy.Egress, false), end, c.Add)
}

// replyAllowedChain returns the base chain for frames to the workload. It records requests and logs DNS responses, but
// drops nothing.
func (g guard) replyAllowedChain() *nft.Chain {
	c := &nft.Chain{Name: "served", Hook: g.hook(false), Records: true}
	if g.filters() {
		for _, s := range g.ruleFamilies() {
			c.Rules = append(c.Rules, g.skipRecordRules(s)...)
		}
	}
	if g.logsDNS() {
		c.Add("", fromPort53(), JumpTo("answers"))
		g.answerFragmentRules(c)
	}
	if !g.filters() {
		return c
	}
	for _, s := range g.ruleFamilies() {
		c.Add("", s.IsFamily(), GoTo("served"+s.Digit()))
	}
	return c
}

// servedChain records the workload's clients so that its responses can pass. It skips clients with an exact
// permission, which need no record. The Remembering variant records those too, and is active while a CIDR block is
// replacing exact permissions.
//
// If the only wide permissions are single addresses allowed on every port, such as the node's, one lookup rules out
// most frames. With CIDR blocks, that lookup would cost more than the exact-key lookups.
func (g guard) servedChain(s Family) *nft.Chain {
	c := g.servedRules(s, Accept())
	if g.widePeersAreSingle(s) {
		c = &nft.Chain{Name: c.Name, Records: true}
		addEach(s.anyPort(g.spec, policy.Ingress, s.SrcAddr(), nil), GoTo("asked"+s.Digit()), c.Add)
		c.Rules = append(c.Rules, g.recordPing(s))
	}
	c.Remembering = g.servedRules(s, GoTo("remember"+s.Digit()))
	return c
}

// widePeersAreSingle reports whether the only wide ingress permissions are single addresses on every port: ingress is
// isolated and has no CIDR blocks or ranges. It returns false if the guard must expect resets.
func (g guard) widePeersAreSingle(s Family) bool {
	return Isolates(g.spec, policy.Ingress) && !g.expectsResets() && !s.hasBlocks(g.spec.Sides.Ingress.Entries)
}

// anyPortChain handles frames from peers that are allowed on every port.
func (g guard) anyPortChain(s Family) *nft.Chain {
	c := g.servedRules(s, Accept())
	c.Name = "asked" + s.Digit()
	return c
}

// MaxInlinePeers limits the addresses that a rule compares directly. A comparison costs less than a tenth of a set
// lookup.
const MaxInlinePeers = 3

// anyPortPeers returns the peers that are allowed on every port. few is false if there are too many to compare inline
// in a rule, or if the requests of other peers must be recorded too.
func (g guard) anyPortPeers(s Family) (peers []netip.Addr, few bool) {
	list := g.spec.Sides.Ingress.Entries
	if !g.filters() || !g.widePeersAreSingle(s) || list.Has(s.V6, policy.FormPeer) > MaxInlinePeers {
		return nil, false
	}
	for e := range list.Of(s.V6, policy.FormPeer) {
		peers = append(peers, e.Peer.Addr())
	}
	return slices.Compact(peers), true
}

// skipRecordRules accept the frames that need neither a record nor a log message, which are the majority.
func (g guard) skipRecordRules(s Family) []*nft.Rule {
	peers, few := g.anyPortPeers(s)
	if !few {
		return nil
	}
	clauses := []nft.Clause{s.IsFamily()}
	if len(peers) > 0 || g.logsDNS() {
		clauses[0].Text = "" // nft omits a family that a later field implies
	}
	for _, a := range peers {
		clauses = append(clauses, s.known().Key(s.SrcAddr()).IsNot(a.String(), a.AsSlice()))
	}
	clauses = append(clauses, IsNotL4(s.ICMP()))
	if g.logsDNS() {
		notDNS := s.known().Key(SrcPort("th")).IsNot("53", []byte{0, 53})
		clauses = append(clauses, notDNS, s.noLaterFragment())
	}
	return []*nft.Rule{nft.NewRule("needs no reply state or logging", append(clauses, Accept())...)}
}

// recordPing returns the rule that sends echo requests to pingedChain.
func (g guard) recordPing(s Family) *nft.Rule {
	request, _ := s.EchoTypes()
	notDenied := s.notDeniedICMP(g.spec, policy.Ingress, true)
	return nft.NewRule("", append(notDenied, s.ICMPType(request, request), GoTo("pinged"+s.Digit()))...)
}

// pingedChain records an echo request, so that its reply may leave.
func (g guard) pingedChain(s Family) *nft.Chain {
	c := &nft.Chain{Name: "pinged" + s.Digit(), Records: true}
	request, _ := s.EchoTypes()
	echo := s.Key(s.SrcAddr(), ProtocolField(), s.EchoID())
	c.Add("", s.ICMPType(request, request), echo.Refresh("served"+s.Digit(), 0), Accept())
	c.Add("", s.ICMPType(request, request), portKey(s.EchoID()).Refresh(s.ServedPorts(), 0), Accept())
	return c
}

// servedRules returns a chain that sends requests with a wide permission to rememberChain. exact is the verdict for
// requests with an exact permission.
func (g guard) servedRules(s Family, exact nft.Clause) *nft.Chain {
	c := &nft.Chain{Name: "served" + s.Digit(), Records: true}
	addEach(s.exact(g.spec, policy.Ingress, s.receivedRequest("th")), exact, c.Add)
	addEach(s.exact(g.spec, policy.Egress, s.receivedResponse("th")), Accept(), commented("response from a server", c.Add))
	c.Rules = append(c.Rules, g.recordPing(s))
	if !Isolates(g.spec, policy.Egress) {
		// No record is needed if egress policy allows the peer's port anyway.
		dgram := L4(identity.UDP, "")
		if g.spec.denies(policy.Egress, s.V6)&(DeniesPort|DeniesNets) == 0 {
			dgram = IsL4(identity.UDP) // match the protocol explicitly, because no later clause implies it
		}
		r := append([]nft.Clause{dgram}, s.notDenied(g.spec, policy.Egress, s.receivedResponse("udp"))...)
		c.Add("response from a server", append(r, Accept())...)
	}
	addEach(s.wide(g.spec, policy.Ingress, s.receivedRequest("th")), GoTo("remember"+s.Digit()), c.Add)
	g.refusedRule(s, c.Add)
	return c
}

// rememberChain records a request in the reply set, or its local port if that set is full.
func (g guard) rememberChain(s Family) *nft.Chain {
	c := &nft.Chain{Name: "remember" + s.Digit(), Records: true}
	key := func(proto string) Lookup { return s.Key(s.SrcAddr(), ProtocolField(), DstPort(proto)) }
	c.Add("", udp(), key("udp").Refresh("served"+s.Digit(), 0), Accept())
	s.rememberTCP(c.Add, key("tcp"))
	c.Add("", udp(), portKey(DstPort("udp")).Refresh(s.ServedPorts(), 0))
	s.rememberSCTP(c.Add, key("sctp"))
	return c
}
