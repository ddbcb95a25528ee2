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
	// RejectsPerSecond bounds the answers of one namespace and direction: a scan of a thousand ports
	// costs a hundred resets, and no flood of forged senders makes a workload a flood of its own. What
	// is beyond is dropped.
	RejectsPerSecond = 100

	// refusedSize and refusedTime bound the resets that a guard expects: each is sent within a moment of
	// the packet that it answers.
	refusedSize = 1024
	refusedTime = 5 * time.Second
)

// Fixed by uapi/linux/netfilter/nf_tables.h: enum nft_reject_types, nft_reject_inet_code, nft_dynset_ops.
const (
	dynsetDelete    = 2
	rejectTCPReset  = 1
	rejectICMPX     = 2
	adminProhibited = 3
)

// Rejects reports whether denied packets of a direction get a response.
func Rejects(spec Spec, d policy.Direction) bool {
	return spec.Mode == policy.Enforce && Filters(spec, d) && spec.side(d).OnDeny == policy.Reject
}

// resets says that a TCP connection is refused with a reset. At ingress it must get by whoever judges
// what the workload sends: the guard expects it (see refusedRule); where there is none, the workload's
// own chains judge every segment and would take it for one of a connection that nobody allowed. Errors
// of ICMP pass both.
func (spec Spec) resets(d policy.Direction) bool {
	return d == policy.Egress || spec.newConnectionsOnly(policy.Egress)
}

func rejectChainName(d policy.Direction) string {
	if d == policy.Egress {
		return "out_reject"
	}
	return "in_reject"
}

// refuse ends a rule for what is denied.
func (w chainBuilder) refuse() nft.Clause {
	atPostrouting := w.out() && w.spec.atBoundary() && !w.beforePostrouting
	if Rejects(w.spec, w.dir) && !atPostrouting {
		return GoTo(rejectChainName(w.dir))
	}
	return Drop()
}

// RejectChain answers what is denied. What the workload asks for is answered on its own loopback: no
// packet leaves, so that the answer says nothing of who was asked. What asks the workload is answered
// alike on every denied port, whether or not anybody listens there. No connection is tracked for it:
// an answer is made from the packet alone (net/ipv4/netfilter/nf_reject_ipv4.c).
func RejectChain(spec Spec, d policy.Direction) *nft.Chain {
	c := &nft.Chain{Name: rejectChainName(d)}
	add := func(comment string, cl ...nft.Clause) { c.Rules = append(c.Rules, nft.NewRule(comment, cl...)) }
	add("", moreThan(RejectsPerSecond), Drop())
	if spec.resets(d) {
		add("", IsL4(identity.TCP), ResetTCP())
	}
	add("", Prohibit())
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

// moreThan matches what exceeds a number of packets a second, bursts of twice as many aside.
func moreThan(perSecond uint64) nft.Clause {
	return nft.Clause{Text: fmt.Sprintf("limit rate over %d/second burst %d packets", perSecond, 2*perSecond),
		Exprs: []expr.Any{&expr.Limit{Type: expr.LimitTypePkts, Rate: perSecond, Unit: expr.LimitTimeSecond, Burst: uint32(2 * perSecond), Over: true}}}
}

// expectsResets says that a guard must let resets out that the workload's own chains send: it judges
// frames, and ingress rejects.
func (g guard) expectsResets() bool {
	return g.judges() && !g.inside && Rejects(g.spec, policy.Ingress) && g.spec.resets(policy.Ingress)
}

// refused are the connections that came in and that nothing allows: peer . its port . own port.
func (s Family) refused() *nft.Set {
	return &nft.Set{Name: "refused" + s.Digit(), Key: nft.Key{s.AddrPart(), nft.InetService, nft.InetService}, Dynamic: true,
		Size: refusedSize, Timeout: refusedTime, Comment: "peer . peer's port . own port: may be reset, once"}
}

// refusedRule remembers a new connection that nothing allowed, on its way to the workload.
func (g guard) refusedRule(s Family, add func(string, ...nft.Clause)) {
	if g.expectsResets() {
		add("will be reset", TCPOpens(), s.Key(s.Addr(true), Port(true, "tcp"), Port(false, "tcp")).addTo("refused"+s.Digit(), 0))
	}
}

// resetRule lets out the answer to such a new connection, once: a bare reset as the kernel makes it, of no
// sequence number and without data (RFC 9293, 3.10.7.1). That is all a raw socket can send by it, to
// who has just asked.
func (g guard) resetRule(s Family, add func(string, ...nft.Clause)) {
	if g.expectsResets() {
		s.familyKnown = false // bareReset asks for it
		k := s.Key(s.Addr(false), Port(false, "tcp"), Port(true, "tcp"))
		add("reset, ack", s.bareReset(), k.In("refused"+s.Digit()), k.dynamic("delete", dynsetDelete, "refused"+s.Digit(), 0), Accept())
	}
}

// bareReset matches a TCP header alone, of flags RST and ACK and sequence number 0.
func (s Family) bareReset() nft.Clause {
	length, offset, bytes := "ip length 40", uint32(2), uint16(40)
	if s.V6 {
		length, offset, bytes = "ip6 length 20", 4, 20
	}
	e := append(s.family("").Exprs, payload(expr.PayloadBaseNetworkHeader, offset, 2), Equal(byte(bytes>>8), byte(bytes)),
		load(expr.MetaKeyL4PROTO), Equal(byte(identity.TCP)),
		payload(expr.PayloadBaseTransportHeader, 4, 4), Equal(0, 0, 0, 0),
		payload(expr.PayloadBaseTransportHeader, 13, 1), Equal(tcpRST|tcpACK))
	return nft.Clause{Text: length + " tcp sequence 0 tcp flags == 0x14", Exprs: e}
}
