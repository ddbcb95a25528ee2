package ruleset

import (
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// recordingChains returns the chains that record and log allowed packets.
func (w chainBuilder) recordingChains() []*nft.Chain {
	w.Family = w.known()
	return append(w.fallback().chains(), w.seenChain(), w.udpChain(), w.replyChain(), w.spillChain(), w.newChain(), w.pingChain())
}

// seenChain accepts known TCP connections and dispatches other packets by protocol.
func (w chainBuilder) seenChain() *nft.Chain {
	c := &nft.Chain{Name: w.name("_seen")}
	c.Add("", tcp(), w.fromClient("tcp").In(w.seen()), Accept())
	c.Add("", IsL4(identity.UDP), GoTo(w.name("_udp")))
	if !w.filters() { // otherwise policyChain has already separated ICMP
		c.Add("", IsL4(w.ICMP()), GoTo(w.name("_ping")))
	}
	c.Add("", sctpLater("meta l4proto sctp @th,96,8 != 0x1"), Accept())
	c.Add("", GoTo(w.name("_new")))
	return c
}

// newChain records and logs each new combination of peer, protocol and port.
func (w chainBuilder) newChain() *nft.Chain {
	c := &nft.Chain{Name: w.name("_new")}
	w.multicastRules(c.Add)
	w.logOnce(c.Add, w.fromClient("th"), policy.Allow, Accept())
	return c
}

// udpChain refreshes the records of a known UDP flow, so that its responses pass. A datagram with an unknown key is
// either a first request or a response.
func (w chainBuilder) udpChain() *nft.Chain {
	c := &nft.Chain{Name: w.name("_udp")}
	k := w.fromClient("th")
	c.Add("", k.NotIn(w.seen()), GoTo(w.name("_reply")))
	if w.out() {
		// Cache a flow only from its second datagram on. DNS clients send one datagram per socket, so caching their flows
		// would be wasted.
		c.Add("", w.flow("th").In("clients"+w.Digit()), w.flow("th").Refresh(w.udpCache(), 0))
	} else {
		// Cache only flows that are in the served set. Cached datagrams refresh no record, so a fallback record would
		// expire together with the cache entry.
		c.Add("", k.In("served"+w.Digit()), w.Key(w.peer(), DstPort("th")).Refresh(w.udpCache(), 0))
	}
	c.Add("", k.Refresh(w.seen(), 0), w.recordRequest("th"), Accept())
	c.Add("", JumpTo(w.name("_spill")))
	c.Add("", Accept())
	return c
}

// pingChain is like seenChain, for ICMP messages.
func (w chainBuilder) pingChain() *nft.Chain {
	c := &nft.Chain{Name: w.name("_ping")}
	if !w.filters() {
		w.AlwaysRules(c.Add)
	}
	request, reply := w.EchoTypes()
	c.Add("", w.ICMPType(reply, reply), Accept())
	isRequest := w.ICMPType(request, request)
	c.Add("", isRequest, w.echoKey().Refresh("served"+w.Digit(), 0))
	c.Add("", isRequest, w.echoKey().NotIn("served"+w.Digit()), portKey(w.EchoID()).Refresh(w.ServedPorts(), 0))
	w.logOnce(c.Add, w.messageKey(), policy.Allow, Accept())
	return c
}

// wideChain records incoming connections without an exact permission, so that their responses pass.
func (w chainBuilder) wideChain() *nft.Chain {
	c := &nft.Chain{Name: w.name("_wide")}
	addEach(w.exactResponses("tcp", TCPLater()), Accept(), commented("response from a server", c.Add))
	w.rememberTCP(c.Add, w.fromClient("tcp"))
	w.rememberSCTP(c.Add, w.fromClient("sctp"))
	c.Add("", sctpLater("meta l4proto sctp @th,96,8 != 0x1"), Accept())
	c.Add("", GoTo(w.name("_seen")))
	return c
}
