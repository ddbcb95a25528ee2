package flowlog

import (
	"encoding/binary"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// usageElement decodes an element with its counter. The key is address, protocol and port, each padded to four bytes.
// ok is false for an element of any other form.
//
// Source: nf_tables_fill_setelem in net/netfilter/nf_tables_api.c.
func usageElement(b []byte, family int) (k UsageKey, c UsageCount, ok bool) {
	const expressions = 11 // NFTA_SET_ELEM_EXPRESSIONS, used if the set has several
	counted := false
	for kind, v := range netlink.Attributes(b) {
		switch kind {
		case unix.NFTA_SET_ELEM_KEY:
			k, ok = usageParseKey(v, family)
		case unix.NFTA_SET_ELEM_EXPR:
			c, counted = ParseExpression(v)
		case expressions:
			for _, e := range netlink.Attributes(v) {
				if one, is := ParseExpression(e); is {
					c, counted = one, true
				}
			}
		}
	}
	return k, c, ok && counted
}

func usageParseKey(b []byte, family int) (k UsageKey, ok bool) {
	for kind, v := range netlink.Attributes(b) {
		if kind != unix.NFTA_DATA_VALUE {
			continue
		}
		switch {
		case family == 4 && len(v) == 12:
			k.Addr = netip.AddrFrom4([4]byte(v))
		case family == 6 && len(v) == 24:
			k.Addr = netip.AddrFrom16([16]byte(v)).Unmap()
		default:
			return k, false
		}
		rest := v[len(v)-8:]
		k.Protocol, k.port = rest[0], binary.BigEndian.Uint16(rest[4:])
		ok = true
	}
	return k, ok
}

// ParseExpression decodes an expression of an element and reports whether it is a counter.
func ParseExpression(b []byte) (c UsageCount, counter bool) {
	for kind, v := range netlink.Attributes(b) {
		switch kind {
		case unix.NFTA_EXPR_NAME:
			counter = nft.CString(v) == "counter"
		case unix.NFTA_EXPR_DATA:
			c = parseCounter(v)
		}
	}
	return c, counter
}

func parseCounter(b []byte) (c UsageCount) {
	for kind, v := range netlink.Attributes(b) {
		switch kind {
		case unix.NFTA_COUNTER_BYTES:
			c.bytes = nft.BE64(v)
		case unix.NFTA_COUNTER_PACKETS:
			c.Packets = nft.BE64(v)
		}
	}
	return c
}
