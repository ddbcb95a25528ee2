package ruleset

import (
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// chainBuilder builds the chains of one direction and family in a namespace, for example:
//
//	output → out4 ──allowed──→ out4_seen → out4_udp, out4_ping …  recorded, logged once, accepted
//	              ──ICMP─────→ out4_icmp ──allowed→ out4_ping
//	              ──denied:    recorded, logged once, dropped (alert: out4_alert, accepted)
//
// An unfiltered direction starts at out4_seen. Without a guard, later TCP segments go to out4_pair, and in4_wide
// records incoming connections.
type chainBuilder struct {
	Family
	spec Spec
	dir  policy.Direction

	beforePostrouting bool // the chain runs before postrouting, where it can still reject; see addConnectRules
}

// out reports whether the chains are for outgoing packets.
func (w chainBuilder) out() bool { return w.dir == policy.Egress }

// name returns the name of one of the chains, such as out4_seen.
func (w chainBuilder) name(suffix string) string {
	if w.out() {
		return "out" + w.Digit() + suffix
	}
	return "in" + w.Digit() + suffix
}

// opposite returns the builder for the same family and the opposite direction.
func (w chainBuilder) opposite() chainBuilder {
	if w.out() {
		w.dir = policy.Ingress
	} else {
		w.dir = policy.Egress
	}
	return w
}

func (w chainBuilder) filters() bool { return Filters(w.spec, w.dir) }

func (w chainBuilder) enforces() bool { return w.spec.Mode == policy.Enforce }

// requestAt returns the fields of a client's packet that travels in this direction.
func (w chainBuilder) requestAt() PairAt { return PairAt{w.peer(), ProtocolField(), DstPort("th")} }

// exactRequests returns the rules that match a client's packets that have an exact permission in this direction.
func (w chainBuilder) exactRequests() [][]nft.Clause {
	return w.exact(w.spec, w.dir, w.requestAt())
}

// exactResponses returns the rules that match a server's packets whose request has an exact permission in the opposite
// direction.
func (w chainBuilder) exactResponses(proto string, given ...nft.Clause) [][]nft.Clause {
	return w.exact(w.spec, w.opposite().dir, w.pairAt(!w.out(), true, proto), given...)
}

func (w chainBuilder) seen() string { return nftnames.SeenSet(w.dir, w.Version()) }

func (w chainBuilder) denied() string { return nftnames.DeniedSet(w.dir, w.Version()) }

// peer returns the address of the other end.
func (w chainBuilder) peer() Field { return w.Addr(!w.out()) }

// fromClient returns the key of a packet from client to server: peer . protocol . server port.
func (w chainBuilder) fromClient(proto string) Lookup {
	return w.Key(w.peer(), ProtocolField(), DstPort(proto))
}

// fromServer returns the key of a packet from server to client. It equals the key of the request.
func (w chainBuilder) fromServer(proto string) Lookup {
	return w.Key(w.peer(), ProtocolField(), SrcPort(proto))
}

// messageKey returns the key of an ICMP message, in which the type and code take the place of the port.
func (w chainBuilder) messageKey() Lookup { return w.Key(w.peer(), ProtocolField(), SrcPort("th")) }

// echoKey returns the key that an echo request and its reply share.
func (w chainBuilder) echoKey() Lookup { return w.Key(w.peer(), ProtocolField(), w.EchoID()) }

// flow returns the key of a datagram: peer . peer's port . own port.
func (w chainBuilder) flow(proto string) Lookup {
	return w.Key(w.peer(), Port(!w.out(), proto), Port(w.out(), proto))
}

func tcp() nft.Clause { return L4(identity.TCP, "") }

func udp() nft.Clause { return L4(identity.UDP, "") }

// first returns the name of the chain that follows the base chain.
func (w chainBuilder) first() string {
	switch {
	case w.filters():
		return w.name("")
	case !w.out() && w.spec.recordsTCP():
		return w.name("_wide")
	}
	return w.name("_seen")
}

func (w chainBuilder) chains() []*nft.Chain {
	out := w.recordingChains()
	if w.discards() {
		out = append(out, w.discardChain())
	}
	if w.deniesClients() {
		out = append(out, w.deniedClientsChain())
	}
	if w.filtersAccepted() {
		out = append(out, w.acceptedChain())
	}
	if w.filters() {
		out = append(out, w.policyChain(), w.icmpChain())
		if !w.enforces() {
			out = append(out, w.alertChain())
		}
	}
	if !w.spec.newConnectionsOnly(w.dir) {
		if w.out() || w.filters() {
			out = append(out, w.pairChain())
		}
		if !w.out() {
			out = append(out, w.wideChain())
		}
	}
	return out
}

// policyChain evaluates new connections and datagrams against the sets of the side, exact keys first.
func (w chainBuilder) policyChain() *nft.Chain {
	c := &nft.Chain{Name: w.name("")}
	if !w.spec.newConnectionsOnly(w.dir) {
		c.Add("", TCPLater(), GoTo(w.name("_pair")))
	}
	addEach(w.exactRequests(), GoTo(w.name("_seen")), c.Add)
	w.responseRules(c.Add)
	c.Add("", IsL4(w.ICMP()), GoTo(w.name("_icmp")))
	wide := w.name("_seen")
	if !w.out() && w.spec.recordsTCP() {
		wide = w.name("_wide")
	}
	addEach(w.nonExact(w.spec, w.dir, w.requestAt()), GoTo(wide), c.Add)
	w.udpFallbackRules(c.Add)
	w.denyRules(c.Add)
	return c
}

// denyRules handle the packets that no permission matched.
func (w chainBuilder) denyRules(add addFunc) {
	w.multicastRules(add)
	if w.discards() {
		add("", IsNotL4(identity.TCP), GoTo(w.name("_discard")))
	}
	if w.enforces() {
		w.logOnce(add, w.fromClient("th"), policy.Deny, w.denyVerdict())
		return
	}
	add("", GoTo(w.name("_alert")))
}

// logOnce adds the rules that apply the verdict end to every packet. The first packet of each key is recorded in the
// seen or denied set, or else in its spare set, and logged as outcome. If neither has room, packets are only counted.
func (w chainBuilder) logOnce(add addFunc, k Lookup, outcome policy.Verdict, end nft.Clause) {
	set := w.denied()
	if outcome == policy.Allow {
		set = w.seen()
	}
	spare := nftnames.SpareSet(set)
	add("", k.In(set), end)
	add("", k.addTo(set, 0), w.log(outcome), end)
	add("", k.AddIfNotIn(spare, spare), w.log(outcome), end)
	add("", Count(nftnames.CounterOverflow), end)
}

// logPrefixes has the prefixes of the flow log, by direction and verdict.
var logPrefixes = map[policy.Direction]map[policy.Verdict]string{
	policy.Egress: {
		policy.Allow: nftnames.PrefixOutAllow,
		policy.Alert: nftnames.PrefixOutAlert,
		policy.Deny:  nftnames.PrefixOutDeny,
	},
	policy.Ingress: {
		policy.Allow: nftnames.PrefixInAllow,
		policy.Alert: nftnames.PrefixInAlert,
		policy.Deny:  nftnames.PrefixInDeny,
	},
}

func (w chainBuilder) log(outcome policy.Verdict) nft.Clause {
	return LogTo(logPrefixes[w.dir][outcome])
}

// alertChain records, logs and accepts the packets that enforce mode would deny. Their responses cause no second alert.
func (w chainBuilder) alertChain() *nft.Chain {
	c := &nft.Chain{Name: w.name("_alert")}
	dgram := w.fromClient("udp")
	request, set := w.requestKey("udp")
	c.Add("", udp(), w.recordRequest("udp"))
	c.Add("", udp(), request.NotIn(set), JumpTo(w.name("_spill")))
	c.Add("", udp(), dgram.NotIn(w.denied()), dgram.addTo(w.denied(), 0), w.log(policy.Alert), Accept())
	c.Add("", udp(), dgram.Refresh(w.denied(), 0), Accept())
	w.logOnce(c.Add, w.fromClient("th"), policy.Alert, Accept())
	return c
}

// icmpChain evaluates ICMP messages. An echo reply passes if its request did.
func (w chainBuilder) icmpChain() *nft.Chain {
	c := &nft.Chain{Name: w.name("_icmp")}
	w.AlwaysRules(c.Add)
	_, reply := w.EchoTypes()
	if w.enforces() {
		c.Add("", w.ICMPType(reply, reply), w.echoKey().In("served"+w.Digit()), Accept())
		c.Add("", w.ICMPType(reply, reply), portKey(w.EchoID()).In(w.ServedPorts()), Accept())
	} else {
		c.Add("", w.ICMPType(reply, reply), Accept())
	}
	ping := GoTo(w.name("_ping"))
	addEach(w.typesICMP(w.spec, w.dir, !w.out()), ping, c.Add)
	addEach(w.nonExactICMP(w.spec, w.dir, !w.out()), ping, c.Add)
	switch {
	case w.discards():
		w.discardRules(c.Add, w.messageKey())
	case w.enforces():
		w.logOnce(c.Add, w.messageKey(), policy.Deny, w.denyVerdict())
	default:
		w.logOnce(c.Add, w.messageKey(), policy.Alert, Accept())
	}
	return c
}

// AlwaysRules accept ICMP errors, and the neighbor and multicast listener discovery that IPv6 needs. The guard checks
// these messages in more detail.
func (s Family) AlwaysRules(add addFunc) {
	if s.V6 {
		add("ICMP errors", s.ICMPType(1, 4), Accept())
		add("MLD and ND", s.ICMPType(mldQuery, redirectMessage), Accept())
		add("", s.ICMPType(mld2Report, mld2Report), Accept())
		return
	}
	add("", s.ICMPType(3, 3), Accept())
	add("ICMP errors", s.ICMPType(11, 12), Accept())
}

// EchoTypes returns the ICMP types of an echo request and its reply.
func (s Family) EchoTypes() (request, reply byte) {
	if s.V6 {
		return 128, 129
	}
	return 8, 0
}

// pairChain evaluates the later TCP segments of a workload without a guard. Policy must allow the connection in one of
// the two directions.
func (w chainBuilder) pairChain() *nft.Chain {
	c := &nft.Chain{Name: w.name("_pair")}
	addEach(w.exactRequests(), Accept(), c.Add)
	addEach(w.exactResponses("th"), Accept(), c.Add)
	if w.out() {
		c.Add("", w.fromServer("th").In("served"+w.Digit()), Accept())
		addEach(w.nonExact(w.spec, w.dir, w.sentRequest("th")), Accept(), c.Add)
		c.Add("", portKey(SrcPort("th")).In(w.ServedPorts()), w.fallback().verdict())
	} else {
		addEach(w.nonExact(w.spec, w.dir, w.receivedRequest("th")), GoTo(w.name("_wide")), c.Add)
		addEach(w.nonExact(w.spec, policy.Egress, w.receivedResponse("th")), Accept(), c.Add)
	}
	c.Add("", Count(nftnames.CounterStray), Drop())
	return c
}
