package firewall

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// clause is one part of a rule: what nft prints of it, and what the kernel runs.
//
// nft leaves out what a later part implies ("meta nfproto ipv4" before "ip daddr"), so a clause may
// have no text. It needs those parts all the same: without them it prints "@nh,128,32" for an
// address.
type clause struct {
	text  string
	exprs []expr.Any
}

// rules are all rules that were made, by their id. Every workload has hundreds, of which few say who it is.
var rules shared[uint64, Rule]

// newRule joins clauses. They come from this file and always encode.
func newRule(comment string, clauses ...clause) *Rule {
	var text, sets []string
	var wire, compat attrs // compat only where it differs
	var exprs []expr.Any
	for _, c := range clauses {
		if c.text != "" {
			text = append(text, c.text)
		}
		exprs = append(exprs, c.exprs...)
	}
	for _, e := range optimize(exprs) {
		data := marshal(e, text)
		switch e := e.(type) {
		case *expr.Lookup:
			sets = append(sets, e.SetName)
		case *expr.Dynset:
			sets = append(sets, e.SetName)
		}
		if q, ok := e.(*expr.Queue); ok {
			if compat == nil {
				compat = slices.Clone(wire)
			}
			compat.bytes(unix.NFTA_LIST_ELEM|nlaNested, marshal(target(q), text))
		} else if compat != nil {
			compat.bytes(unix.NFTA_LIST_ELEM|nlaNested, data)
		}
		wire.bytes(unix.NFTA_LIST_ELEM|nlaNested, data)
	}
	id := identify(wire, []byte(comment))
	return rules.get(id, func() *Rule {
		// It is held for long: without the room that it grew in.
		r := &Rule{Text: strings.Join(text, " "), Comment: comment, sets: sets, wire: bytes.Clone(wire), id: id}
		if compat != nil {
			r.compat, r.compatID = bytes.Clone(compat), identify(compat, []byte(comment))
		}
		return r
	})
}

func marshal(e expr.Any, text []string) []byte {
	if ct, ok := e.(*expr.Ct); ok && (ct.Key >= ctSourceIP || ct.Key == expr.CtKeyPROTODST) {
		return marshalClient(ct)
	}
	data, err := expr.Marshal(unix.NFPROTO_INET, e)
	if err != nil {
		panic(fmt.Sprintf("rule %q: %v", strings.Join(text, " "), err))
	}
	return data
}

// ruleFamily is where a rule stands: the address family it judges, and whether its table is netdev, which
// sees frames.
type ruleFamily struct {
	v6          bool
	netdev      bool
	familyKnown bool // only packets of the family get there: keys need not ask for it
}

func (s ruleFamily) digit() string {
	if s.v6 {
		return "6"
	}
	return "4"
}

func (s ruleFamily) ip() string {
	if s.v6 {
		return "ip6"
	}
	return "ip"
}

// icmp is the protocol number of the family's control messages.
func (s ruleFamily) icmp() identity.Protocol {
	if s.v6 {
		return identity.ICMPv6
	}
	return identity.ICMP
}

func load(key expr.MetaKey) *expr.Meta { return &expr.Meta{Key: key, Register: 1} }

func equal(data ...byte) *expr.Cmp { return &expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: data} }

func unequal(data ...byte) *expr.Cmp { return &expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: data} }

func payload(base expr.PayloadBase, offset, length uint32) *expr.Payload {
	return &expr.Payload{DestRegister: 1, Base: base, Offset: offset, Len: length}
}

// family matches packets of this address family.
func (s ruleFamily) family(text string) clause {
	if s.netdev {
		proto := []byte{0x08, 0x00}
		if s.v6 {
			proto = []byte{0x86, 0xdd}
		}
		return clause{text, []expr.Any{load(expr.MetaKeyPROTOCOL), equal(proto...)}}
	}
	proto := byte(unix.NFPROTO_IPV4)
	if s.v6 {
		proto = unix.NFPROTO_IPV6
	}
	return clause{text, []expr.Any{load(expr.MetaKeyNFPROTO), equal(proto)}}
}

// isFamily is family where nothing follows that implies it.
func (s ruleFamily) isFamily() clause {
	switch {
	case s.netdev:
		return s.family("meta protocol " + s.ip())
	case s.v6:
		return s.family("meta nfproto ipv6")
	}
	return s.family("meta nfproto ipv4")
}

// l4 matches a transport protocol; text is empty where what follows implies it.
func l4(p identity.Protocol, text string) clause {
	return clause{text, []expr.Any{load(expr.MetaKeyL4PROTO), equal(byte(p))}}
}

// isL4 is l4 where nothing follows that implies it.
func isL4(p identity.Protocol) clause {
	return l4(p, "meta l4proto "+protocolNames[int(p)])
}

// toClient matches datagrams to a port that Linux gives to clients.
func toClient() clause {
	c := l4(identity.UDP, fmt.Sprintf("udp dport >= %d", clientPorts))
	c.exprs = append(c.exprs, payload(expr.PayloadBaseTransportHeader, 2, 2),
		&expr.Cmp{Op: expr.CmpOpGte, Register: 1, Data: binary.BigEndian.AppendUint16(nil, clientPorts)})
	return c
}

// isNotL4 matches every other transport protocol.
func isNotL4(p identity.Protocol) clause {
	return clause{"meta l4proto != " + protocolNames[int(p)], []expr.Any{load(expr.MetaKeyL4PROTO), unequal(byte(p))}}
}

// Bits of the TCP header's flags.
const (
	tcpSYN = 0x02
	tcpRST = 0x04
	tcpACK = 0x10
)

func tcpFlags(text string, mask, value byte, op expr.CmpOp) clause {
	return clause{text, []expr.Any{load(expr.MetaKeyL4PROTO), equal(byte(identity.TCP)),
		payload(expr.PayloadBaseTransportHeader, 13, 1),
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 1, Mask: []byte{mask}, Xor: []byte{0}},
		&expr.Cmp{Op: op, Register: 1, Data: []byte{value}}}}
}

// tcpOpens matches the first segment of a connection, tcpLater every other one. Neither matches
// what does not carry the flags: a later fragment, or a first one cut short.
func tcpOpens() clause {
	return tcpFlags("tcp flags syn / syn,ack", tcpSYN|tcpACK, tcpSYN, expr.CmpOpEq)
}

func tcpLater() clause {
	return tcpFlags("tcp flags != syn / syn,ack", tcpSYN|tcpACK, tcpSYN, expr.CmpOpNeq)
}

func tcpReset() clause { return tcpFlags("tcp flags rst", tcpRST, 0, expr.CmpOpNeq) }

// sctpLater matches every SCTP packet whose first chunk is not INIT (1): INIT travels alone
// (RFC 9260, 6.10). Text follows what comes after it.
func sctpLater(text string) clause {
	return clause{text, []expr.Any{load(expr.MetaKeyL4PROTO), equal(byte(identity.SCTP)),
		payload(expr.PayloadBaseTransportHeader, 12, 1), unequal(1)}}
}

// icmpType matches message types from a to b.
func (s ruleFamily) icmpType(a, b byte) clause {
	names, name := icmpNames, "icmp"
	if s.v6 {
		names, name = icmpv6Names, "icmpv6"
	}
	c := l4(s.icmp(), name+" type "+numberRange(int(a), int(b), names))
	c.exprs = append(c.exprs, payload(expr.PayloadBaseTransportHeader, 0, 1))
	if a == b {
		c.exprs = append(c.exprs, equal(a))
	} else {
		c.exprs = append(c.exprs, &expr.Range{Op: expr.CmpOpEq, Register: 1, FromData: []byte{a}, ToData: []byte{b}})
	}
	return c
}

// adminProhibited matches the error that a rejected packet is answered with (RFC 1812, 5.2.7.1;
// RFC 4443, 3.1).
func (s ruleFamily) adminProhibited() clause {
	c, code, text := s.icmpType(3, 3), byte(13), "icmp code admin-prohibited"
	if s.v6 {
		c, code, text = s.icmpType(1, 1), 1, "icmpv6 code admin-prohibited"
	}
	c.text += " " + text
	c.exprs = append(c.exprs, payload(expr.PayloadBaseTransportHeader, 1, 1), equal(code))
	return c
}

// ndTarget matches the target of a neighbour solicitation or advertisement (RFC 4861, 4.3, 4.4).
func ndTarget(a netip.Addr) clause {
	b := a.As16()
	return clause{fmt.Sprintf("@th,64,128 0x%x", b[:]),
		[]expr.Any{payload(expr.PayloadBaseTransportHeader, 8, 16), equal(b[:]...)}}
}

// loopbackIndex is the index of lo in every network namespace (LOOPBACK_IFINDEX, include/net/flow.h). Names
// can be given away.
const loopbackIndex = 1

// onLoopback matches packets that come in by lo or go out by it.
func onLoopback(out bool) clause {
	key, text := expr.MetaKeyIIF, `iif "lo"`
	if out {
		key, text = expr.MetaKeyOIF, `oif "lo"`
	}
	return clause{text, []expr.Any{load(key), equal(binary.NativeEndian.AppendUint32(nil, loopbackIndex)...)}}
}

// loopback matches packets to a loopback address.
func (s ruleFamily) loopback() clause {
	if s.v6 {
		one := netip.IPv6Loopback().As16()
		return s.key(s.addr(false)).is("::1", one[:])
	}
	net := packetField("ip daddr", expr.PayloadBaseNetworkHeader, 16, 1)
	return s.key(net).is("127.0.0.0/8", []byte{127})
}

func accept() clause {
	return clause{"accept", []expr.Any{&expr.Verdict{Kind: expr.VerdictAccept}}}
}

func drop() clause { return clause{"drop", []expr.Any{&expr.Verdict{Kind: expr.VerdictDrop}}} }

func goTo(chain string) clause {
	return clause{"goto " + chain, []expr.Any{&expr.Verdict{Kind: expr.VerdictGoto, Chain: chain}}}
}

func count(counter string) clause {
	return clause{fmt.Sprintf("counter name %q", counter),
		[]expr.Any{&expr.Objref{Type: unix.NFT_OBJECT_COUNTER, Name: counter}}}
}

// atMost bounds what follows to a number of packets a second, bursts of twice as many.
func atMost(perSecond uint64) clause {
	return clause{fmt.Sprintf("limit rate %d/second burst %d packets", perSecond, 2*perSecond),
		[]expr.Any{&expr.Limit{Type: expr.LimitTypePkts, Rate: perSecond, Unit: expr.LimitTimeSecond, Burst: uint32(2 * perSecond)}}}
}

func logTo(prefix string) clause {
	return clause{fmt.Sprintf("log prefix %q group %d snaplen %d", prefix, LogGroup, LogSnapLen),
		[]expr.Any{&expr.Log{
			Key:     1<<unix.NFTA_LOG_GROUP | 1<<unix.NFTA_LOG_PREFIX | 1<<unix.NFTA_LOG_SNAPLEN,
			Group:   LogGroup,
			Snaplen: LogSnapLen,
			Data:    []byte(prefix),
		}}}
}
