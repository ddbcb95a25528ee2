package ruleset

import (
	"fmt"
	"time"

	"github.com/google/nftables/expr"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	// RejectsPerSecond limits the rejections of one table and direction, so that scans and forged senders cannot make a
	// workload flood the network. Further packets are dropped silently.
	RejectsPerSecond = 100

	// refusedSize and refusedTime limit the records of denied SYNs for which a guard expects a reset. The reset follows
	// its SYN almost immediately.
	refusedSize = 1024
	refusedTime = 5 * time.Second
)

// Constants from uapi/linux/netfilter/nf_tables.h: nft_reject_types and nft_reject_inet_code.
const (
	rejectTCPReset  = 1
	rejectICMPX     = 2
	adminProhibited = 3
)

// Rejects reports whether denied packets of a direction get a response.
func Rejects(spec Spec, d policy.Direction) bool {
	return spec.Mode == policy.Enforce && Filters(spec, d) && spec.side(d).OnDeny == policy.Reject
}

// resets reports whether TCP connections are rejected with a reset instead of an ICMP error. At ingress, the reset must
// pass the filter for outgoing packets. A guard expects it (see refusedRule), but the chains of a workload without a
// guard would drop it as part of a denied connection. ICMP errors pass both.
func (spec Spec) resets(d policy.Direction) bool {
	return d == policy.Egress || spec.newConnectionsOnly(policy.Egress)
}

func rejectChainName(d policy.Direction) string {
	if d == policy.Egress {
		return "out_reject"
	}
	return "in_reject"
}

// denyVerdict returns the verdict for a denied packet.
func (w chainBuilder) denyVerdict() nft.Clause {
	atPostrouting := w.out() && w.spec.atBoundary() && !w.beforePostrouting
	if Rejects(w.spec, w.dir) && !atPostrouting {
		return GoTo(rejectChainName(w.dir))
	}
	return Drop()
}

// RejectChain responds to denied packets. At egress the response is local, so it reveals nothing about the destination.
// At ingress it is the same for every denied port, with or without a listener. The kernel builds the response from the
// packet alone, without connection tracking (net/ipv4/netfilter/nf_reject_ipv4.c).
func RejectChain(spec Spec, d policy.Direction) *nft.Chain {
	c := &nft.Chain{Name: rejectChainName(d)}
	c.Add("", moreThan(RejectsPerSecond), Drop())
	if spec.resets(d) {
		c.Add("", IsL4(identity.TCP), ResetTCP())
	}
	c.Add("", Prohibit())
	return c
}

// RejectText is part of the text of every rule that responds to a denied packet.
const RejectText = "reject with "

// ResetTCP drops a segment and responds with a reset.
func ResetTCP() nft.Clause { return rejectWith("tcp reset", rejectTCPReset, 0) }

// Prohibit drops a packet and responds with an ICMP error.
func Prohibit() nft.Clause { return rejectWith("icmpx admin-prohibited", rejectICMPX, adminProhibited) }

func rejectWith(text string, kind uint32, code uint8) nft.Clause {
	return nft.Clause{Text: RejectText + text, Exprs: []expr.Any{&expr.Reject{Type: kind, Code: code}}}
}

// expectsResets reports whether the guard must pass the resets with which the namespace rejects incoming connections.
func (g guard) expectsResets() bool {
	return g.filters() && !g.inside && Rejects(g.spec, policy.Ingress) && g.spec.resets(policy.Ingress)
}

// refused returns the set of incoming connections that policy denies.
func (s Family) refused() *nft.Set {
	return &nft.Set{
		Name:    "refused" + s.Digit(),
		Key:     nft.Key{s.AddrPart(), nft.InetService, nft.InetService},
		Dynamic: true,
		Size:    refusedSize,
		Timeout: refusedTime,
		Comment: "peer . peer's port . own port: may be reset, once",
	}
}

// refusedRule records a denied SYN on its way to the workload.
func (g guard) refusedRule(s Family, add addFunc) {
	if g.expectsResets() {
		k := s.Key(s.SrcAddr(), SrcPort("tcp"), DstPort("tcp"))
		add("record the denied SYN to allow its reset", TCPOpens(), k.addTo("refused"+s.Digit(), 0))
	}
}

// resetRule passes one response to a recorded SYN: a reset with sequence number zero and no data, as the kernel builds
// it (RFC 9293, 3.10.7.1). A raw socket can send nothing else through this rule.
func (g guard) resetRule(s Family, add addFunc) {
	if g.expectsResets() {
		s.familyKnown = false // bareReset matches the family
		k := s.Key(s.DstAddr(), DstPort("tcp"), SrcPort("tcp"))
		add("reset for a denied SYN", s.bareReset(), k.In("refused"+s.Digit()), k.deleteFrom("refused"+s.Digit()), Accept())
	}
}

// bareReset matches a TCP header without options or data, with the flags RST and ACK and sequence number 0.
func (s Family) bareReset() nft.Clause {
	length := "ip length 40"
	offset := uint32(2)
	bytes := uint16(40)
	if s.V6 {
		length = "ip6 length 20"
		offset = 4
		bytes = 20
	}
	e := append(s.family("").Exprs,
		payload(expr.PayloadBaseNetworkHeader, offset, 2), equal16(bytes),
		load(expr.MetaKeyL4PROTO), Equal(byte(identity.TCP)),
		payload(expr.PayloadBaseTransportHeader, 4, 4), Equal(0, 0, 0, 0),
		payload(expr.PayloadBaseTransportHeader, 13, 1), Equal(tcpRST|tcpACK))
	return nft.Clause{Text: length + " tcp sequence 0 tcp flags == 0x14", Exprs: e}
}

// The kernel reports a drop at the output and postrouting hooks to the sender, so that send fails with EPERM. A packet
// that goes to a queue without a reader is freed without an error, as if it were lost on the network. A container that
// binds the queue gains nothing: the guard filters the packets that it reinjects.

// discardQueue is a kernel queue that has no reader.
const discardQueue = AnswerQueue + 1

// Discard drops an outgoing packet without an error for its sender.
func Discard() nft.Clause {
	return nft.Clause{
		Text:  fmt.Sprintf("queue to %d", discardQueue),
		Exprs: []expr.Any{&expr.Queue{Num: discardQueue, Total: 1}},
	}
}

// discards reports whether the denied datagrams and ICMP messages of this direction are dropped silently. TCP needs no
// such rule, because it treats the error as a loss.
func (w chainBuilder) discards() bool {
	deniesEgress := w.out() && w.enforces() && w.filters()
	return deniesEgress && !w.spec.NoQueue && !Rejects(w.spec, w.dir)
}

// discardRules log and discard a denied packet. The final drop takes effect only in the standby copy of the table, which
// omits the rules that queue packets.
func (w chainBuilder) discardRules(add addFunc, k Lookup) {
	w.logOnce(add, k, policy.Deny, Discard())
	add("", Drop())
}

func (w chainBuilder) discardChain() *nft.Chain {
	c := &nft.Chain{Name: w.name("_discard")}
	w.discardRules(c.Add, w.fromClient("th"))
	return c
}
