package ruleset

import (
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
)

// bookkeeping are the chains that remember and log what was let through.
func (w chainBuilder) bookkeeping() []*nft.Chain {
	w.Family = w.known()
	return append(w.fallback().chains(), w.seenChain(), w.udpChain(), w.replyChain(), w.spillChain(), w.newChain(), w.pingChain())
}

// seenChain accepts what is known, and sorts the rest.
func (w chainBuilder) seenChain() *nft.Chain {
	c := &nft.Chain{Name: w.name("_seen")}
	c.Add("", tcp(), w.asks("tcp").In(w.seen()), Accept())
	c.Add("", IsL4(identity.UDP), GoTo(w.name("_udp")))
	if !w.judges() { // else it was sorted out before
		c.Add("", IsL4(w.ICMP()), GoTo(w.name("_ping")))
	}
	c.Add("", sctpLater("meta l4proto sctp @th,96,8 != 0x1"), Accept())
	c.Add("", GoTo(w.name("_new")))
	return c
}

// newChain remembers new connections and first datagrams, and logs each (peer, protocol, port) when it is new.
func (w chainBuilder) newChain() *nft.Chain {
	c := &nft.Chain{Name: w.name("_new")}
	w.multicastRules(c.Add)
	w.firstSight(c.Add, w.asks("th"))
	c.Add("", Count(nftnames.CounterOverflow), Accept())
	return c
}

func (w chainBuilder) allowPrefix() string {
	if w.out() {
		return nftnames.PrefixOutAllow
	}
	return nftnames.PrefixInAllow
}

// firstSight accepts what is known, remembers and logs what is not.
func (w chainBuilder) firstSight(add func(string, ...nft.Clause), k Lookup, given ...nft.Clause) {
	add("", append(given[:len(given):len(given)], k.In(w.seen()), Accept())...)
	add("", append(given[:len(given):len(given)], k.addTo(w.seen(), 0), LogTo(w.allowPrefix()), Accept())...)
}

// udpChain keeps in memory what is asked again: a client's question for the server's answer, and at the
// server that it may answer. What is not known yet is a first question, or an answer.
func (w chainBuilder) udpChain() *nft.Chain {
	c := &nft.Chain{Name: w.name("_udp")}
	add := func(comment string, cl ...nft.Clause) { c.Rules = append(c.Rules, nft.NewRule(comment, cl...)) }
	k := w.asks("th")
	add("", k.NotIn(w.seen()), GoTo(w.name("_reply")))
	if w.out() {
		// Not for a socket that asks once, as resolvers do.
		add("", w.flow("th").In("clients"+w.Digit()), w.flow("th").Refresh(w.udpCache(), 0))
	} else {
		// Cached datagrams refresh nothing, and a fallback record would expire with the cache.
		add("", k.In("served"+w.Digit()), w.Key(w.peer(), Port(false, "th")).Refresh(w.udpCache(), 0))
	}
	add("", k.Refresh(w.seen(), 0), w.expectAnswer("th"), Accept())
	add("", JumpTo(w.name("_spill")))
	add("", Accept())
	return c
}

// pingChain is seenChain for ICMP.
func (w chainBuilder) pingChain() *nft.Chain {
	c := &nft.Chain{Name: w.name("_ping")}
	add := func(comment string, cl ...nft.Clause) { c.Rules = append(c.Rules, nft.NewRule(comment, cl...)) }
	if !w.judges() {
		w.AlwaysRules(add)
	}
	request, reply := w.EchoTypes()
	add("", w.ICMPType(reply, reply), Accept())
	add("", w.ICMPType(request, request), w.echo().Refresh("served"+w.Digit(), 0))
	add("", w.ICMPType(request, request), w.echo().NotIn("served"+w.Digit()), portKey(w.EchoID()).Refresh(w.ServedPorts(), 0))
	w.firstSight(add, w.message())
	add("", Count(nftnames.CounterOverflow), Accept())
	return c
}

// wideChain remembers what comes in for a port that no exact key names, so that it may be answered.
func (w chainBuilder) wideChain() *nft.Chain {
	c := &nft.Chain{Name: w.name("_wide")}
	add := func(comment string, cl ...nft.Clause) { c.Rules = append(c.Rules, nft.NewRule(comment, cl...)) }
	addEach(w.exactResponses("tcp", tcpLater()), Accept(), commented("answers of servers", add))
	w.rememberTCP(add, w.asks("tcp"))
	w.rememberSCTP(add, w.asks("sctp"))
	add("", sctpLater("meta l4proto sctp @th,96,8 != 0x1"), Accept())
	add("", GoTo(w.name("_seen")))
	return c
}
