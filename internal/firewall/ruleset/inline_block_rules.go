package ruleset

import (
	"bytes"
	"encoding/binary"
	"net"
	"slices"
	"strings"

	"github.com/google/nftables/expr"
	"go4.org/netipx"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// inlineRules returns a rule for each inline block of a direction.
func (s Family) inlineRules(spec Spec, d policy.Direction, at PairAt) (out [][]nft.Clause) {
	for _, b := range spec.layout.of(d, s).blocks.intervals(s) {
		protocol, named := b.protocolClause(at)
		within := []nft.Clause{s.addrClause(at.peer, b.span), protocol, b.portClause(named.Port)}
		out = append(out, append(within, s.notDenied(spec, d, named)...))
	}
	return out
}

// inlineICMPRules is like inlineRules, for a chain that only ICMP messages reach.
func (s Family) inlineICMPRules(spec Spec, d policy.Direction, at PairAt, notDenied []nft.Clause) (out [][]nft.Clause) {
	for _, b := range spec.layout.of(d, s).blocks.intervals(s) {
		if b.everyProtocol() || b.protoLo == uint8(s.ICMP()) {
			within := []nft.Clause{s.addrClause(at.peer, b.span), b.portClause(at.Port)}
			out = append(out, append(within, notDenied...))
		}
	}
	return out
}

// addrClause matches a range of addresses. A prefix is masked and compared, for which the kernel has a fast path.
func (s Family) addrClause(peer Field, addrs span) nft.Clause {
	k := s.Key(peer)
	lo, hi := addrs.lo.AsSlice(), addrs.hi.AsSlice()
	prefix, isPrefix := netipx.IPRangeFrom(addrs.lo, addrs.hi).Prefix()
	if !isPrefix {
		return k.between(addrs.lo.String()+"-"+addrs.hi.String(), lo, hi)
	}

	mask := net.CIDRMask(prefix.Bits(), addrs.lo.BitLen())
	k.exprs = append(slices.Clip(k.exprs), Mask(mask...))
	switch {
	case !s.familyKnown:
		return k.Is(prefix.String(), lo)
	case prefix.Bits() == 0:
		return nft.Clause{}
	}
	return k.Is("& "+hexNumber(mask)+" == "+hexNumber(lo), lo)
}

// protocolClause matches the protocol of an inline block. named is at, with the name that nft then gives to the port.
func (b interval) protocolClause(at PairAt) (_ nft.Clause, named PairAt) {
	if b.everyProtocol() {
		return nft.Clause{}, at
	}
	name := nft.NumberRange(int(b.protoLo), int(b.protoHi), nft.ProtocolNames)
	c := Family{}.known().Key(at.Protocol).between(name, []byte{b.protoLo}, []byte{b.protoHi})
	port, inHeader := strings.CutPrefix(at.Port.Text, "th ")
	if inHeader && identity.Protocol(b.protoLo).HasPorts() {
		c.Text = "" // the port implies it
		at.Port.Text = name + " " + port
	}
	return c, at
}

// portClause matches the ports of an interval. It is needed even for all ports, because a packet whose port cannot be
// read is in no set either.
func (b interval) portClause(port Field) nft.Clause {
	lo := binary.BigEndian.AppendUint16(nil, b.portLo)
	hi := binary.BigEndian.AppendUint16(nil, b.portHi)
	return Family{}.known().Key(port).between(nft.NumberRange(int(b.portLo), int(b.portHi), nil), lo, hi)
}

// between matches packets whose key is in a range. text is that range in nft syntax, unless the field has no name.
func (k Lookup) between(text string, lo, hi []byte) nft.Clause {
	unnamed := strings.HasPrefix(k.text, "@")
	if bytes.Equal(lo, hi) {
		if unnamed {
			text = hexNumber(lo)
		}
		return k.Is(text, lo)
	}
	if unnamed {
		text = hexNumber(lo) + "-" + hexNumber(hi)
	}
	return k.then(k.text+" "+text, &expr.Range{Op: expr.CmpOpEq, Register: 1, FromData: lo, ToData: hi})
}
