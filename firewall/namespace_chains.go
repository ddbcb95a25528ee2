package firewall

import (
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// chainBuilder builds the chains of one direction and family in a namespace: OUT4, OUT6, IN4 or IN6 below.
//
//	output → out4 ──allowed──→ out4_seen → out4_udp, out4_ping …  remembered, logged once, accepted
//	              ──ICMP─────→ out4_icmp ──allowed→ out4_ping
//	              ──denied:    remembered, logged once, dropped (alert: out4_alert, accepted)
//
// A direction that is not judged starts at out4_seen. An unguarded workload's segments turn off to
// out4_pair, and in4_wide remembers what came in.
type chainBuilder struct {
	ruleFamily
	spec Spec
	dir  policy.Direction

	beforePostrouting bool // see connectChains
}

func (w chainBuilder) out() bool { return w.dir == policy.Egress }

func (w chainBuilder) name(suffix string) string {
	if w.out() {
		return "out" + w.digit() + suffix
	}
	return "in" + w.digit() + suffix
}

// opposite is the same family in the other direction.
func (w chainBuilder) opposite() chainBuilder {
	w.dir = policy.Egress + policy.Ingress - w.dir
	return w
}

func (w chainBuilder) judges() bool { return w.spec.judges(w.dir) }

func (w chainBuilder) enforces() bool { return w.spec.Mode == policy.Enforce }

// exactRequests matches packets from a client that an exact permission of this direction names.
func (w chainBuilder) exactRequests() [][]nft.Clause {
	return w.exact(w.spec, w.dir, w.pairAt(!w.out(), false, "th"))
}

// exactResponses matches packets from a server that an exact permission of the opposite direction names.
func (w chainBuilder) exactResponses(proto string, given ...nft.Clause) [][]nft.Clause {
	return w.exact(w.spec, w.opposite().dir, w.pairAt(!w.out(), true, proto), given...)
}

func (w chainBuilder) version() int {
	if w.v6 {
		return 6
	}
	return 4
}

func (w chainBuilder) seen() string { return SeenSet(w.dir, w.version()) }

func (w chainBuilder) denied() string { return DeniedSet(w.dir, w.version()) }

// peer is the other end's address.
func (w chainBuilder) peer() field { return w.addr(!w.out()) }

// asks is the key of a packet from client to server: peer . protocol . server port.
func (w chainBuilder) asks(proto string) key {
	return w.key(w.peer(), protocolField(), port(false, proto))
}

// answers is the key of a packet from server to client, which is what asks was on the way there.
func (w chainBuilder) answers(proto string) key {
	return w.key(w.peer(), protocolField(), port(true, proto))
}

// message is the key of an ICMP message: its first two bytes, type and code, stand for the port.
func (w chainBuilder) message() key { return w.key(w.peer(), protocolField(), port(true, "th")) }

// echo is the key by which a reply knows its request.
func (w chainBuilder) echo() key { return w.key(w.peer(), protocolField(), w.echoID()) }

// flow is the key of a datagram between client and server, whose ports are both looked up.
func (w chainBuilder) flow(proto string) key {
	return w.key(w.peer(), port(!w.out(), proto), port(w.out(), proto))
}

func tcp() nft.Clause { return l4(identity.TCP, "") }

func udp() nft.Clause { return l4(identity.UDP, "") }

// first is the chain that the base chain leads to.
func (w chainBuilder) first() string {
	switch {
	case w.judges():
		return w.name("")
	case !w.out() && w.spec.recordsTCP():
		return w.name("_wide")
	}
	return w.name("_seen")
}

func (w chainBuilder) chains() []*Chain {
	out := w.bookkeeping()
	if w.filtersAccepted() {
		out = append(out, w.acceptedChain())
	}
	if w.judges() {
		out = append(out, w.judgeChain(), w.icmpChain())
		if !w.enforces() {
			out = append(out, w.alertChain())
		}
	}
	if !w.spec.newConnectionsOnly(w.dir) {
		if w.out() || w.judges() {
			out = append(out, w.pairChain())
		}
		if !w.out() {
			out = append(out, w.wideChain())
		}
	}
	return out
}

// judgeChain holds new connections and datagrams against the sets of the side, exact keys first.
func (w chainBuilder) judgeChain() *Chain {
	c := &Chain{Name: w.name("")}
	add := func(comment string, cl ...nft.Clause) { c.Rules = append(c.Rules, nft.NewRule(comment, cl...)) }
	if !w.spec.newConnectionsOnly(w.dir) {
		add("", tcpLater(), goTo(w.name("_pair")))
	}
	addEach(w.exactRequests(), goTo(w.name("_seen")), add)
	w.answerRules(add)
	add("", isL4(w.icmp()), goTo(w.name("_icmp")))
	wide := w.name("_seen")
	if !w.out() && w.spec.recordsTCP() {
		wide = w.name("_wide")
	}
	addEach(w.wide(w.spec, w.dir, w.pairAt(!w.out(), false, "th")), goTo(wide), add)
	w.udpFallbackRules(add)
	w.denyRules(add)
	return c
}

// denyRules end a chain of packets that nothing allowed.
func (w chainBuilder) denyRules(add func(string, ...nft.Clause)) {
	w.multicastRules(add)
	if w.enforces() {
		w.denyBy(add, w.asks("th"))
		return
	}
	add("", goTo(w.name("_alert")))
}

func (w chainBuilder) denyBy(add func(string, ...nft.Clause), k key) {
	prefix := PrefixOutDeny
	if !w.out() {
		prefix = PrefixInDeny
	}
	add("", k.in(w.denied()), w.refuse())
	add("", k.addTo(w.denied(), 0), logTo(prefix), w.refuse())
	add("", count(CounterOverflow), w.refuse())
}

func (w chainBuilder) alertPrefix() string {
	if w.out() {
		return PrefixOutAlert
	}
	return PrefixInAlert
}

// alertChain remembers and logs what enforce would deny. An answer to it is no second alert.
func (w chainBuilder) alertChain() *Chain {
	c := &Chain{Name: w.name("_alert")}
	add := func(comment string, cl ...nft.Clause) { c.Rules = append(c.Rules, nft.NewRule(comment, cl...)) }
	dgram, any := w.asks("udp"), w.asks("th")
	request, set := w.requestKey("udp")
	add("", udp(), w.expectAnswer("udp"))
	add("", udp(), request.notIn(set), jumpTo(w.name("_spill")))
	add("", udp(), dgram.notIn(w.denied()), dgram.addTo(w.denied(), 0), logTo(w.alertPrefix()), accept())
	add("", udp(), dgram.refresh(w.denied(), 0), accept())
	add("", any.in(w.denied()), accept())
	add("", any.addTo(w.denied(), 0), logTo(w.alertPrefix()), accept())
	add("", count(CounterOverflow), accept())
	return c
}

// icmpChain holds ICMP against the side's types; a reply passes when its request did.
func (w chainBuilder) icmpChain() *Chain {
	c := &Chain{Name: w.name("_icmp")}
	add := func(comment string, cl ...nft.Clause) { c.Rules = append(c.Rules, nft.NewRule(comment, cl...)) }
	w.alwaysRules(add)
	_, reply := w.echoTypes()
	if w.enforces() {
		add("", w.icmpType(reply, reply), w.echo().in("served"+w.digit()), accept())
		add("", w.icmpType(reply, reply), portKey(w.echoID()).in(w.servedPorts()), accept())
	} else {
		add("", w.icmpType(reply, reply), accept())
	}
	ping := goTo(w.name("_ping"))
	addEach(w.typesICMP(w.spec, w.dir, !w.out()), ping, add)
	addEach(w.wideICMP(w.spec, w.dir, !w.out()), ping, add)
	if w.enforces() {
		w.denyBy(add, w.message())
		return c
	}
	k := w.message()
	add("", k.in(w.denied()), accept())
	add("", k.addTo(w.denied(), 0), logTo(w.alertPrefix()), accept())
	add("", count(CounterOverflow), accept())
	return c
}

// alwaysRules pass errors that belong to a transport; for IPv6 also neighbour discovery and multicast
// listener discovery, without which there is no IPv6. The guard looks closer at those.
func (s ruleFamily) alwaysRules(add func(string, ...nft.Clause)) {
	if s.v6 {
		add("errors", s.icmpType(1, 4), accept())
		add("MLD and ND", s.icmpType(130, 137), accept())
		add("", s.icmpType(143, 143), accept())
		return
	}
	add("", s.icmpType(3, 3), accept())
	add("errors", s.icmpType(11, 12), accept())
}

// echoTypes are the message types of an echo request and its reply.
func (s ruleFamily) echoTypes() (request, reply byte) {
	if s.v6 {
		return 128, 129
	}
	return 8, 0
}

// pairChain judges every later segment of an unguarded workload: its pair must be allowed in either
// direction.
func (w chainBuilder) pairChain() *Chain {
	c := &Chain{Name: w.name("_pair")}
	add := func(comment string, cl ...nft.Clause) { c.Rules = append(c.Rules, nft.NewRule(comment, cl...)) }
	addEach(w.exactRequests(), accept(), add)
	addEach(w.exactResponses("th"), accept(), add)
	if w.out() {
		add("", w.answers("th").in("served"+w.digit()), accept())
		addEach(w.wide(w.spec, w.dir, w.pairAt(false, false, "th")), accept(), add)
		add("", portKey(port(true, "th")).in(w.servedPorts()), w.fallback().verdict())
	} else {
		addEach(w.wide(w.spec, w.dir, w.pairAt(true, false, "th")), goTo(w.name("_wide")), add)
		addEach(w.wide(w.spec, policy.Egress, w.pairAt(true, true, "th")), accept(), add)
	}
	add("", count(CounterStray), drop())
	return c
}
