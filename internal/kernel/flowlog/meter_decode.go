package flowlog

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"slices"
	"time"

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

// spareElement is like usageElement for an element of a spare set, which stands for the one packet that added it.
func spareElement(b []byte, family int) (UsageKey, UsageCount, bool) {
	k, ok := usageParseKey(nft.ReadKey(b), family)
	return k, UsageCount{Packets: 1}, ok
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
		limit:  int(nft.BE32(nft.Find(description, unix.NFTA_SET_DESC_SIZE))),
		empty:  len(count) == 4 && nft.BE32(count) == 0,
		exists: true,
	}
}

// usageSize describes the size of a set.
type usageSize struct {
	limit  int
	empty  bool // the set is known to be empty; always false before Linux 6.16, which added element counts
	exists bool // the table has the set
}

// sizes reads the sizes of all sets, in the order of m.sets.
func (m *Meter) sizes() ([]usageSize, error) {
	out := make([]usageSize, len(m.sets))
	selectTable := func(a *nft.Attrs) { a.Name(unix.NFTA_SET_TABLE, m.table) }
	err := m.sock.Dump(unix.NFT_MSG_GETSET, nft.FamilyINet, "sets", selectTable, func(_ nft.Family, attrs []byte) {
		name := nft.CText(nft.Find(attrs, unix.NFTA_SET_NAME))
		i := slices.IndexFunc(m.sets, func(s usageSet) bool { return s.name == string(name) })
		if i >= 0 {
			out[i] = parseSetSize(attrs)
		}
	})
	if errors.Is(err, unix.ENOENT) { // there is no table
		err = nil
	}
	return out, err
}

// readElements calls f for each element of a set.
func readElements(sock *nft.Socket, table *nft.Table, set usageSet, f func(k UsageKey, c UsageCount, timeLeft time.Duration)) error {
	decode := usageElement
	if set.spare {
		decode = spareElement
	}
	_, err := sock.DumpElements(table, set.name, "", func(attrs []byte) {
		if k, c, ok := decode(attrs, set.family); ok {
			k.set = set.index
			f(k, c, nft.ReadTimeLeft(attrs))
		}
	})
	return err
}

// counters reads the named counters of the table.
func (m *Meter) counters(out map[string]uint64) error {
	table := &nft.Table{Family: nft.FamilyINet, Name: m.table}
	return m.sock.DumpTable(unix.NFT_MSG_GETOBJ, table, "counters", func(attrs []byte) {
		if nft.BE32(nft.Find(attrs, unix.NFTA_OBJ_TYPE)) != unix.NFT_OBJECT_COUNTER {
			return
		}
		name := nft.CString(nft.Find(attrs, unix.NFTA_OBJ_NAME))
		out[name] = parseCounter(nft.Find(attrs, unix.NFTA_OBJ_DATA)).Packets
	})
}
