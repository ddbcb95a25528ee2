package nft

import (
	"bytes"
	"encoding/binary"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
	"golang.org/x/sys/unix"
)

// Attrs builds netlink attributes in place. Numbers are big-endian, as nf_tables requires.
type Attrs []byte

// Nested is the flag in the type of an attribute that contains other attributes (NLA_F_NESTED).
const Nested = 0x8000

func (a *Attrs) Bytes(kind uint16, v []byte) { *a = netlink.AppendAttribute(*a, kind, v) }

func (a *Attrs) text(kind uint16, v string) { *a = netlink.AppendAttribute(*a, kind, v) }

// Name appends a null-terminated string.
func (a *Attrs) Name(kind uint16, v string) { a.text(kind, v+"\x00") }

func (a *Attrs) U32(kind uint16, v uint32) {
	*a = binary.NativeEndian.AppendUint16(*a, 8)
	*a = binary.NativeEndian.AppendUint16(*a, kind)
	*a = binary.BigEndian.AppendUint32(*a, v)
}

func (a *Attrs) u64(kind uint16, v uint64) {
	*a = binary.NativeEndian.AppendUint16(*a, 12)
	*a = binary.NativeEndian.AppendUint16(*a, kind)
	*a = binary.BigEndian.AppendUint64(*a, v)
}

// Nest appends an attribute that contains the attributes that f appends.
func (a *Attrs) Nest(kind uint16, f func()) {
	at := len(*a)
	*a = binary.NativeEndian.AppendUint16(*a, 0)
	*a = binary.NativeEndian.AppendUint16(*a, kind|Nested)
	f()
	binary.NativeEndian.PutUint16((*a)[at:], uint16(len(*a)-at))
}

// ElementsOf appends the attributes that select a set in a message about elements.
func (a *Attrs) ElementsOf(table, set string) {
	a.Name(unix.NFTA_SET_ELEM_LIST_TABLE, table)
	a.Name(unix.NFTA_SET_ELEM_LIST_SET, set)
}

// Element appends the attributes that select one element of a set.
func (a *Attrs) Element(table, set string, e Element) {
	a.ElementsOf(table, set)
	a.Nest(unix.NFTA_SET_ELEM_LIST_ELEMENTS, func() { encodeElement(a, &Set{}, e, 0) })
}

// Find returns the data of the first attribute of a kind, or nil. A malformed attribute ends the list.
func Find(list []byte, kind uint16) []byte {
	for k, data := range netlink.Attributes(list) {
		if k == kind {
			return data
		}
	}
	return nil
}

// BE32 decodes a big-endian number. It returns zero if b is too short, as for a missing attribute.
func BE32(b []byte) uint32 {
	if len(b) < 4 {
		return 0
	}
	return binary.BigEndian.Uint32(b)
}

// BE64 is like [BE32], for 64 bits.
func BE64(b []byte) uint64 {
	if len(b) < 8 {
		return 0
	}
	return binary.BigEndian.Uint64(b)
}

// CString returns the text before the first null byte.
func CString(b []byte) string { return string(CText(b)) }

// CText is like [CString], but does not copy.
func CText(b []byte) []byte {
	text, _, _ := bytes.Cut(b, []byte{0})
	return text
}
