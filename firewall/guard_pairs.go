package firewall

import (
	"net/netip"
	"slices"

	"github.com/google/nftables/expr"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// pairChain judges every frame that a workload sends: its pair must be allowed as client or as
// server.
func (g guard) pairChain(s ruleFamily) *Chain {
	c := &Chain{Name: "pair" + s.digit()}
	if !s.v6 { // sentChain sorts those of IPv6 out
		c.Add("in fragments", inFragments(), goTo("pieces4"))
	}
	g.pairRules(s, c, accept())
	g.resetRule(s, c.Add)
	c.Add("", goTo("raw"))
	return c
}

// pairRules end a packet that is allowed. ICMP has a chain of its own beside c.
func (g guard) pairRules(s ruleFamily, c *Chain, end nft.Clause) {
	answers := func(proto string) key { return s.pair(s.pairAt(false, true, proto)) }
	responses := []struct {
		proto string
		match nft.Clause
	}{{"tcp", tcpLater()}, {"udp", udp()}, {"sctp", sctpLater("@th,96,8 != 0x1")}}
	answer := func(k func(proto string) key, name string, end nft.Clause) {
		for _, r := range responses {
			c.Add("", r.match, k(r.proto).in(name), end)
		}
	}
	addEach(s.exact(g.spec, policy.Egress, s.pairAt(false, false, "th")), end, c.Add)
	for _, r := range responses {
		addEach(s.exact(g.spec, policy.Ingress, s.pairAt(false, true, r.proto), r.match), end, c.Add)
	}
	answer(answers, "served"+s.digit(), end)
	c.Add("", isL4(s.icmp()), goTo(c.Name+"_icmp"))
	addEach(s.wide(g.spec, policy.Egress, s.pairAt(false, false, "th")), end, c.Add)
	answer(func(proto string) key { return portKey(port(true, proto)) }, s.servedPorts(), g.fallback(s, c.Name, end).verdict())
}

// messageChain is pairChain for ICMP.
func (g guard) messageChain(s ruleFamily) *Chain {
	c := &Chain{Name: "pair" + s.digit() + "_icmp"}
	for _, t := range s.errorTypes() {
		c.Add("", t, jumpTo("pair"+s.digit()+"_errors"))
	}
	g.messageRules(s, c, accept())
	c.Add("", goTo("raw"))
	return c
}

func (g guard) messageRules(s ruleFamily, c *Chain, end nft.Clause) {
	_, reply := s.echoTypes()
	c.Add("", s.icmpType(reply, reply), s.key(s.addr(false), protocolField(), s.echoID()).in("served"+s.digit()), end)
	c.Add("", s.icmpType(reply, reply), portKey(s.echoID()).in(s.servedPorts()), end)
	addEach(s.typesICMP(g.spec, policy.Egress, false), end, c.Add)
	addEach(s.wideICMP(g.spec, policy.Egress, false), end, c.Add)
}

// replyAllowedChain sees frames to the workload, and only remembers and tells.
func (g guard) replyAllowedChain() *Chain {
	c := &Chain{Name: "served", Hook: g.hook(false), Records: true}
	if g.judges() {
		for _, s := range g.ruleFamilies() {
			c.Rules = append(c.Rules, g.passOthersRules(s)...)
		}
	}
	if g.hears() {
		c.Rules = append(c.Rules, nft.NewRule("", fromPort53(), jumpTo("answers")))
	}
	if !g.judges() {
		return c
	}
	for _, s := range g.ruleFamilies() {
		c.Rules = append(c.Rules, nft.NewRule("", s.isFamily(), goTo("served"+s.digit())))
	}
	return c
}

// callersChain remembers who calls the workload, so that it can answer, and passes over what an exact key lets answer anyway. Its remembering form does not: for the moment
// in which exact keys go and a block takes their place.
//
// Where only single addresses may ask for every port, the node for instance, few frames are from one, and
// the others pass after one look. Where blocks may ask, that look costs more than the exact keys.
func (g guard) callersChain(s ruleFamily) *Chain {
	c := g.callerRules(s, accept())
	if g.onlyHostsAnyPort(s) {
		c = &Chain{Name: c.Name, Records: true}
		addEach(s.anyPort(g.spec, policy.Ingress, s.addr(true), nil), goTo("asked"+s.digit()), c.Add)
		c.Rules = append(c.Rules, g.rememberPing(s))
	}
	c.Remembering = g.callerRules(s, goTo("remember"+s.digit()))
	return c
}

// onlyHostsAnyPort says that ingress lists whom it allows, and no blocks.
func (g guard) onlyHostsAnyPort(s ruleFamily) bool {
	return g.spec.isolates(policy.Ingress) && !g.expectsResets() && !s.hasBlocks(g.spec.Sides.Ingress.Entries)
}

// anyPortChain is for frames of those who may ask for every port.
func (g guard) anyPortChain(s ruleFamily) *Chain {
	c := g.callerRules(s, accept())
	c.Name = "asked" + s.digit()
	return c
}

// maxInlinePeers is how many addresses a rule names one by one. Each costs less than a tenth of asking a set.
const maxInlinePeers = 3

// anyPortPeers are those who may ask for every port, where nobody else need be remembered, and few enough for a
// rule.
func (g guard) anyPortPeers(s ruleFamily) (peers []netip.Addr, few bool) {
	list := g.spec.Sides.Ingress.Entries
	if !g.judges() || !g.onlyHostsAnyPort(s) || list.Has(s.v6, policy.FormPeer) > maxInlinePeers {
		return nil, false
	}
	for e := range list.Of(s.v6, policy.FormPeer) {
		peers = append(peers, e.Peer.Addr())
	}
	return slices.Compact(peers), true
}

// passOthersRules pass most of all frames: they are from nobody whom the chains below would remember, are no
// ICMP, and no DNS answer that is listened to.
func (g guard) passOthersRules(s ruleFamily) []*Rule {
	peers, few := g.anyPortPeers(s)
	if !few {
		return nil
	}
	clauses := []nft.Clause{s.isFamily()}
	if len(peers) > 0 {
		clauses[0].Text = "" // the address says so
	}
	for _, a := range peers {
		clauses = append(clauses, s.known().key(s.addr(true)).isNot(a.String(), a.AsSlice()))
	}
	clauses = append(clauses, isNotL4(s.icmp()))
	if g.hears() {
		clauses = append(clauses, nft.Clause{Text: "th sport != 53", Exprs: []expr.Any{payload(expr.PayloadBaseTransportHeader, 0, 2), unequal(0, 53)}})
	}
	return []*Rule{nft.NewRule("nothing to remember", append(clauses, accept())...)}
}

// rememberPing sends echo requests to pingedChain.
func (g guard) rememberPing(s ruleFamily) *Rule {
	request, _ := s.echoTypes()
	return nft.NewRule("", append(s.undeniedICMP(g.spec, policy.Ingress, true), s.icmpType(request, request), goTo("pinged"+s.digit()))...)
}

// pingedChain records an echo request, so that its reply may leave.
func (g guard) pingedChain(s ruleFamily) *Chain {
	c := &Chain{Name: "pinged" + s.digit(), Records: true}
	request, _ := s.echoTypes()
	c.Add("", s.icmpType(request, request), s.key(s.addr(true), protocolField(), s.echoID()).refresh("served"+s.digit(), 0), accept())
	c.Add("", s.icmpType(request, request), portKey(s.echoID()).refresh(s.servedPorts(), 0), accept())
	return c
}

func (g guard) callerRules(s ruleFamily, exact nft.Clause) *Chain {
	c := &Chain{Name: "served" + s.digit(), Records: true}
	add := c.Add
	addEach(s.exact(g.spec, policy.Ingress, s.pairAt(true, false, "th")), exact, add)
	addEach(s.exact(g.spec, policy.Egress, s.pairAt(true, true, "th")), accept(), commented("answers of servers", add))
	c.Rules = append(c.Rules, g.rememberPing(s))
	if !g.spec.isolates(policy.Egress) {
		// Who may be asked on that port anyway need not have asked.
		dgram := l4(identity.UDP, "")
		if g.spec.denies(policy.Egress, s.v6)&(deniesPort|deniesNets) == 0 {
			dgram = isL4(identity.UDP) // no port follows that says so
		}
		r := append([]nft.Clause{dgram}, s.undenied(g.spec, policy.Egress, s.pairAt(true, true, "udp"))...)
		add("answers of servers", append(r, accept())...)
	}
	addEach(s.wide(g.spec, policy.Ingress, s.pairAt(true, false, "th")), goTo("remember"+s.digit()), add)
	g.refusedRule(s, add)
	return c
}

func (g guard) rememberChain(s ruleFamily) *Chain {
	c := &Chain{Name: "remember" + s.digit(), Records: true}
	add := c.Add
	key := func(proto string) key { return s.key(s.addr(true), protocolField(), port(false, proto)) }
	add("", udp(), key("udp").refresh("served"+s.digit(), 0), accept())
	s.rememberTCP(add, key("tcp"))
	add("", udp(), portKey(port(false, "udp")).refresh(s.servedPorts(), 0))
	s.rememberSCTP(add, key("sctp"))
	return c
}
