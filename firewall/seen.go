package firewall

import (
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// bookkeeping are the chains that remember and log what was let through.
func (w chainBuilder) bookkeeping() []*Chain {
	w.ruleFamily = w.known()
	return append(w.fallback().chains(), w.seenChain(), w.udpChain(), w.replyChain(), w.spillChain(), w.newChain(), w.pingChain())
}

// seenChain accepts what is known, and sorts the rest.
func (w chainBuilder) seenChain() *Chain {
	c := &Chain{Name: w.name("_seen")}
	c.Add("", tcp(), w.asks("tcp").in(w.seen()), accept())
	c.Add("", isL4(identity.UDP), goTo(w.name("_udp")))
	if !w.judges() { // else it was sorted out before
		c.Add("", isL4(w.icmp()), goTo(w.name("_ping")))
	}
	c.Add("", sctpLater("meta l4proto sctp @th,96,8 != 0x1"), accept())
	c.Add("", goTo(w.name("_new")))
	return c
}

// newChain remembers new connections and first datagrams, and logs each (peer, protocol, port) when it is new.
func (w chainBuilder) newChain() *Chain {
	c := &Chain{Name: w.name("_new")}
	w.multicastRules(c.Add)
	w.firstSight(c.Add, w.asks("th"))
	c.Add("", count(CounterOverflow), accept())
	return c
}

func (w chainBuilder) allowPrefix() string {
	if w.out() {
		return PrefixOutAllow
	}
	return PrefixInAllow
}

// firstSight accepts what is known, remembers and logs what is not.
func (w chainBuilder) firstSight(add func(string, ...nft.Clause), k key, given ...nft.Clause) {
	add("", append(given[:len(given):len(given)], k.in(w.seen()), accept())...)
	add("", append(given[:len(given):len(given)], k.addTo(w.seen(), 0), logTo(w.allowPrefix()), accept())...)
}

// udpChain keeps in memory what is asked again: a client's question for the server's answer, and at the
// server that it may answer. What is not known yet is a first question, or an answer.
func (w chainBuilder) udpChain() *Chain {
	c := &Chain{Name: w.name("_udp")}
	add := func(comment string, cl ...nft.Clause) { c.Rules = append(c.Rules, nft.NewRule(comment, cl...)) }
	k := w.asks("th")
	add("", k.notIn(w.seen()), goTo(w.name("_reply")))
	if w.out() {
		// Not for a socket that asks once, as resolvers do.
		add("", w.flow("th").in("clients"+w.digit()), w.flow("th").refresh(w.udpCache(), 0))
	} else {
		// Cached datagrams refresh nothing, and a fallback record would expire with the cache.
		add("", k.in("served"+w.digit()), w.key(w.peer(), port(false, "th")).refresh(w.udpCache(), 0))
	}
	add("", k.refresh(w.seen(), 0), w.expectAnswer("th"), accept())
	add("", jumpTo(w.name("_spill")))
	add("", accept())
	return c
}

// pingChain is seenChain for ICMP.
func (w chainBuilder) pingChain() *Chain {
	c := &Chain{Name: w.name("_ping")}
	add := func(comment string, cl ...nft.Clause) { c.Rules = append(c.Rules, nft.NewRule(comment, cl...)) }
	if !w.judges() {
		w.alwaysRules(add)
	}
	request, reply := w.echoTypes()
	add("", w.icmpType(reply, reply), accept())
	add("", w.icmpType(request, request), w.echo().refresh("served"+w.digit(), 0))
	add("", w.icmpType(request, request), w.echo().notIn("served"+w.digit()), portKey(w.echoID()).refresh(w.servedPorts(), 0))
	w.firstSight(add, w.message())
	add("", count(CounterOverflow), accept())
	return c
}

// wideChain remembers what comes in for a port that no exact key names, so that it may be answered.
func (w chainBuilder) wideChain() *Chain {
	c := &Chain{Name: w.name("_wide")}
	add := func(comment string, cl ...nft.Clause) { c.Rules = append(c.Rules, nft.NewRule(comment, cl...)) }
	addEach(w.exactResponses("tcp", tcpLater()), accept(), commented("answers of servers", add))
	w.rememberTCP(add, w.asks("tcp"))
	w.rememberSCTP(add, w.asks("sctp"))
	add("", sctpLater("meta l4proto sctp @th,96,8 != 0x1"), accept())
	add("", goTo(w.name("_seen")))
	return c
}
