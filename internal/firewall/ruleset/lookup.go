package ruleset

import (
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// Field is one part of a key as a rule loads it from a packet.
type Field struct {
	Text string
	Size int // bytes in the key, padding included
	Load func(register uint32) expr.Any
}

func packetField(text string, base expr.PayloadBase, offset, length int) Field {
	loadField := func(r uint32) expr.Any {
		return &expr.Payload{DestRegister: r, Base: base, Offset: uint32(offset), Len: uint32(length)}
	}
	padded := (length + 3) &^ 3
	return Field{Text: text, Size: padded, Load: loadField}
}

// Addr returns the packet's source or destination address.
func (s Family) Addr(source bool) Field {
	offset := 16
	length := 4
	if s.V6 {
		offset = 24
		length = 16
	}
	text := s.IP() + " daddr"
	if source {
		offset -= length
		text = s.IP() + " saddr"
	}
	if s.familyKnown {
		text = bits("nh", offset, length)
	}
	return packetField(text, expr.PayloadBaseNetworkHeader, offset, length)
}

// SrcAddr returns the packet's source address.
func (s Family) SrcAddr() Field { return s.Addr(true) }

// DstAddr returns the packet's destination address.
func (s Family) DstAddr() Field { return s.Addr(false) }

// Port returns the source or destination port of the transport header. proto is the name of the protocol if the rule
// has matched one, and "th" otherwise.
func Port(source bool, proto string) Field {
	if source {
		return packetField(proto+" sport", expr.PayloadBaseTransportHeader, 0, 2)
	}
	return packetField(proto+" dport", expr.PayloadBaseTransportHeader, 2, 2)
}

// SrcPort returns the source port. See [Port] for proto.
func SrcPort(proto string) Field { return Port(true, proto) }

// DstPort returns the destination port. See [Port] for proto.
func DstPort(proto string) Field { return Port(false, proto) }

// EchoID is the identifier that an echo request and its reply share.
func (s Family) EchoID() Field {
	name := "icmp id"
	if s.V6 {
		name = "icmpv6 id"
	}
	return packetField(name, expr.PayloadBaseTransportHeader, 4, 2)
}

// TypeField is the type of an ICMP message.
func (s Family) TypeField() Field {
	if s.V6 {
		return packetField("icmpv6 type", expr.PayloadBaseTransportHeader, 0, 1)
	}
	return packetField("icmp type", expr.PayloadBaseTransportHeader, 0, 1)
}

// ProtocolField is the transport protocol.
func ProtocolField() Field {
	loadField := func(r uint32) expr.Any { return &expr.Meta{Key: expr.MetaKeyL4PROTO, Register: r} }
	return Field{Text: "meta l4proto", Size: 4, Load: loadField}
}

// Lookup loads the fields of a key into consecutive registers.
type Lookup struct {
	text  string
	exprs []expr.Any
}

// Key concatenates fields. It first matches the family, unless that is known.
func (s Family) Key(fields ...Field) Lookup {
	var k Lookup
	if !s.familyKnown {
		k.exprs = s.family("").Exprs
	}
	at := 0
	for i, f := range fields {
		if i > 0 {
			k.text += " . "
		}
		k.text += f.Text
		k.exprs = append(k.exprs, f.Load(register(at)))
		at += f.Size
	}
	return k
}

// Prefix returns a key of the source or destination address, masked to a prefix length of bits. The key does not check
// the address family, so the caller must ensure that only packets of this family reach the rule.
func (s Family) Prefix(source bool, bits int) Lookup {
	k := s.known().Key(s.Addr(source))
	if size := s.AddrPart().Padded(); bits < 8*size {
		mask := net.CIDRMask(bits, 8*size)
		k.text += " & " + net.IP(mask).String()
		k.exprs = append(k.exprs, Mask(mask...))
	}
	return k
}

// known returns a Family for rules that only packets of that family can reach, so that keys omit the family check. This
// saves two expressions on hot paths, but nft then prints addresses by their offset.
func (s Family) known() Family {
	s.familyKnown = true
	return s
}

// bits formats an unnamed field as nft does.
func bits(base string, offset, length int) string {
	return fmt.Sprintf("@%s,%d,%d", base, 8*offset, 8*length)
}

// register returns the register for a byte offset in a key. The kernel addresses the same memory as 16-byte registers
// (1 to 4) and as 4-byte registers (8 and up). It reports the 16-byte number if the offset is aligned, and so does this.
func register(at int) uint32 {
	if at%16 == 0 {
		return unix.NFT_REG_1 + uint32(at/16)
	}
	return unix.NFT_REG32_00 + uint32(at/4)
}

// then returns the clause that loads the key and evaluates e.
func (k Lookup) then(text string, e expr.Any) nft.Clause {
	return nft.Clause{Text: text, Exprs: append(slices.Clip(k.exprs), e)}
}

// In matches packets whose key is in the set, and increments the element's counter if it has one.
func (k Lookup) In(set string) nft.Clause {
	return k.then(k.text+" @"+set, &expr.Lookup{SourceRegister: 1, SetName: set})
}

// NotIn matches packets whose key is not in the set. It changes no counter.
func (k Lookup) NotIn(set string) nft.Clause {
	return k.then(k.text+" != @"+set, &expr.Lookup{SourceRegister: 1, SetName: set, Invert: true})
}

// Dispatch looks up the key in a verdict map and goes to the resulting chain. If the key is absent, evaluation
// continues with the next rule.
func (k Lookup) Dispatch(set string) nft.Clause {
	lookup := &expr.Lookup{SourceRegister: 1, DestRegister: unix.NFT_REG_VERDICT, IsDestRegSet: true, SetName: set}
	return k.then(k.text+" vmap @"+set, lookup)
}

// addTo adds the key to a dynamic set without restarting the timeout of an existing element. Like Refresh, it counts
// the packet, and ends the rule if the set is full.
func (k Lookup) addTo(set string, timeout time.Duration) nft.Clause {
	return k.dynamic("add", unix.NFT_DYNSET_OP_ADD, set, timeout)
}

// Refresh adds the key to a dynamic set or restarts its timeout. A zero timeout is the set's.
func (k Lookup) Refresh(set string, timeout time.Duration) nft.Clause {
	return k.dynamic("update", unix.NFT_DYNSET_OP_UPDATE, set, timeout)
}

// renew matches a key that is in a dynamic set, and restarts its timeout.
func (k Lookup) renew(set string) nft.Clause {
	in := k.In(set)
	refresh := k.Refresh(set, 0)
	return nft.Clause{Text: in.Text + " " + refresh.Text, Exprs: append(in.Exprs, refresh.Exprs...)}
}

// AddIfNotIn matches a key that is not in the set absent, and adds it to the dynamic set target. It loads the key once.
func (k Lookup) AddIfNotIn(absent, target string) nft.Clause {
	notIn := k.NotIn(absent)
	loaded := Lookup{text: k.text}
	add := loaded.addTo(target, 0)
	return nft.Clause{Text: notIn.Text + " " + add.Text, Exprs: append(notIn.Exprs, add.Exprs...)}
}

// deleteFrom removes the key from a dynamic set.
func (k Lookup) deleteFrom(set string) nft.Clause {
	const opDelete = 2 // NFT_DYNSET_OP_DELETE
	return k.dynamic("delete", opDelete, set, 0)
}

func (k Lookup) dynamic(word string, op uint32, set string, timeout time.Duration) nft.Clause {
	text := fmt.Sprintf("%s @%s { %s }", word, set, k.text)
	if timeout > 0 {
		text = fmt.Sprintf("%s @%s { %s timeout %s }", word, set, k.text, nft.SpanText(timeout))
	}
	return k.then(text, &expr.Dynset{SrcRegKey: 1, SetName: set, Operation: op, Timeout: timeout})
}

// IsNot matches packets whose key differs from value. text is the value in nft syntax.
func (k Lookup) IsNot(text string, value []byte) nft.Clause {
	return k.then(k.text+" != "+text, Unequal(value...))
}

// Is matches packets whose key equals value. text is the value in nft syntax.
func (k Lookup) Is(text string, value []byte) nft.Clause {
	return k.then(k.text+" "+text, Equal(value...))
}
