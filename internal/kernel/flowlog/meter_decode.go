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
			k, ok = usageParseKey(nft.Find(v, unix.NFTA_DATA_VALUE), family)
		case unix.NFTA_SET_ELEM_EXPR:
			c, counted = ParseExpression(v)
		case expressions:
			for _, e := range netlink.Attributes(v) {
				if count, isCounter := ParseExpression(e); isCounter {
					c = count
					counted = true
				}
			}
		}
	}
	return k, c, ok && counted
}

func usageParseKey(key []byte, family int) (k UsageKey, ok bool) {
	switch {
	case family == 4 && len(key) == 12:
		k.Addr = netip.AddrFrom4([4]byte(key))
	case family == 6 && len(key) == 24:
		k.Addr = netip.AddrFrom16([16]byte(key)).Unmap()
	default:
		return k, false
	}
	protocolAndPort := key[len(key)-8:]
	k.Protocol = protocolAndPort[0]
	k.port = binary.BigEndian.Uint16(protocolAndPort[4:])
	return k, true
}

// ParseExpression decodes an expression of an element and reports whether it is a counter.
func ParseExpression(b []byte) (c UsageCount, counter bool) {
	name := nft.CString(nft.Find(b, unix.NFTA_EXPR_NAME))
	return parseCounter(nft.Find(b, unix.NFTA_EXPR_DATA)), name == "counter"
}

func parseCounter(b []byte) UsageCount {
	return UsageCount{
		Packets: nft.BE64(nft.Find(b, unix.NFTA_COUNTER_PACKETS)),
		bytes:   nft.BE64(nft.Find(b, unix.NFTA_COUNTER_BYTES)),
	}
}

// parseSetSize decodes the limit and the element count in the attributes of a set.
func parseSetSize(attrs []byte) usageSize {
	description := nft.Find(attrs, unix.NFTA_SET_DESC)
	count := nft.Find(attrs, nft.NftaSetCount)
	return usageSize{
		limit: int(nft.BE32(nft.Find(description, unix.NFTA_SET_DESC_SIZE))),
		empty: len(count) == 4 && nft.BE32(count) == 0,
		found: true,
	}
}
