package ruleset

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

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
		for _, port := range g.spec.targetPorts() {
			c.Add("", isPort(SrcPort("th"), port), JumpTo("answers"))
		}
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
// permission, which need no record. The chain's Remembering variant records those clients too. It is installed while an
// update replaces exact permissions with a CIDR block, after which their responses depend on a record.
//
// If the only non-exact permissions are single addresses allowed on every port, such as the node's, the chain first checks
// whether the sender is one of them, because no other sender needs a record. That one lookup rules out most frames.
// With CIDR blocks, such a check would cost more than the exact-key lookups that it saves.
func (g guard) servedChain(s Family) *nft.Chain {
	c := g.servedRules(s, Accept())
	if g.nonExactPeersAreSingle(s) {
		c = &nft.Chain{Name: c.Name, Records: true}
		addEach(s.anyPort(g.spec, policy.Ingress, s.SrcAddr(), nil), GoTo("asked"+s.Digit()), c.Add)
		c.Rules = append(c.Rules, g.recordPing(s))
	}
	c.Remembering = g.servedRules(s, GoTo("remember"+s.Digit()))
	return c
}

// nonExactPeersAreSingle reports whether the only non-exact ingress permissions are single addresses on every port: ingress is
// isolated and has no CIDR blocks or ranges. It returns false if the guard must expect resets.
func (g guard) nonExactPeersAreSingle(s Family) bool {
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

// anyPortPeers returns the peers that are allowed on every port. canInline is false if there are too many to compare
// in a rule, or if the requests of other peers must be recorded too.
func (g guard) anyPortPeers(s Family) (peers []netip.Addr, canInline bool) {
	list := g.spec.Sides.Ingress.Entries
	if !g.filters() || !g.nonExactPeersAreSingle(s) || list.Has(s.V6, policy.FormPeer) > MaxInlinePeers {
		return nil, false
	}
	for e := range list.Of(s.V6, policy.FormPeer) {
		peers = append(peers, e.Peer.Addr())
	}
	return slices.Compact(peers), true
}

// skipRecordRules accept the frames that need neither a record nor a log message, which are the majority.
func (g guard) skipRecordRules(s Family) []*nft.Rule {
	peers, canInline := g.anyPortPeers(s)
	if !canInline {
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
		for _, port := range append(g.spec.targetPorts(), identity.DNSPort) {
			clauses = append(clauses, isNotPort(SrcPort("th"), port))
		}
		clauses = append(clauses, s.noLaterFragment())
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
	s.skipLaterFragments(c)
	request, _ := s.EchoTypes()
	echo := s.Key(s.SrcAddr(), ProtocolField(), s.EchoID())
	c.Add("", s.ICMPType(request, request), echo.Refresh("served"+s.Digit(), 0), Accept())
	c.Add("", s.ICMPType(request, request), portKey(s.EchoID()).Refresh(s.ServedPorts(), 0), Accept())
	return c
}

// servedRules returns a chain that sends requests with a non-exact permission to rememberChain. exact is the verdict for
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
	addEach(s.nonExact(g.spec, policy.Ingress, s.receivedRequest("th")), GoTo("remember"+s.Digit()), c.Add)
	g.refusedRule(s, c.Add)
	return c
}

// rememberChain records a request in the reply set, or its local port if that set is full.
func (g guard) rememberChain(s Family) *nft.Chain {
	c := &nft.Chain{Name: "remember" + s.Digit(), Records: true}
	s.skipLaterFragments(c)
	key := func(proto string) Lookup { return s.Key(s.SrcAddr(), ProtocolField(), DstPort(proto)) }
	c.Add("", udp(), key("udp").Refresh("served"+s.Digit(), 0), Accept())
	s.rememberTCP(c.Add, key("tcp"))
	c.Add("", udp(), portKey(DstPort("udp")).Refresh(s.ServedPorts(), 0))
	s.rememberSCTP(c.Add, key("sctp"))
	return c
}
