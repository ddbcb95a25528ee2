package dnspacket

import (
	"bytes"
	"encoding/binary"
	"net/netip"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/packet"
)

// Limits of the datagrams that are being reassembled: 2 MiB in all.
const (
	maxDatagrams = 32
	maxFragments = 128 // fragments of one datagram
	maxDatagram  = 65535
	// fragmentTime is how long Linux keeps an incomplete IPv4 packet. Its identification may be reused afterward.
	fragmentTime = 30 * time.Second
)

// Fragments reassembles UDP responses. The zero value is ready for use.
type Fragments struct {
	open []*datagram // oldest first
}

// datagramID identifies the fragments of one packet (RFC 791, 3.2; RFC 8200, 4.5).
type datagramID struct {
	src, dst netip.Addr
	id       uint32
}

type datagram struct {
	datagramID
	began time.Time
	parts []fragment // sorted and disjoint
}

type fragment struct {
	datagramID
	offset int
	more   bool
	data   []byte
}

func (f fragment) end() int { return f.offset + len(f.data) }

// Read is like the function [Read], but buffers UDP fragments and returns the reassembled datagram with the last one.
// Until then, pending is true.
func (fs *Fragments) Read(b []byte, now time.Time) (p packet.Packet, ok, pending bool) {
	f, fragmented := readFragment(b)
	if !fragmented {
		p, ok = Read(b)
		return p, ok, false
	}
	fs.open = slices.DeleteFunc(fs.open, func(d *datagram) bool { return now.Sub(d.began) > fragmentTime })
	i := slices.IndexFunc(fs.open, func(d *datagram) bool { return d.datagramID == f.datagramID })
	if i < 0 {
		if len(fs.open) == maxDatagrams {
			fs.open = slices.Delete(fs.open, 0, 1)
		}
		i = len(fs.open)
		fs.open = append(fs.open, &datagram{datagramID: f.datagramID, began: now})
	}
	d := fs.open[i]
	valid := d.add(f)
	if valid && !d.complete() {
		return p, false, true
	}
	fs.open = slices.Delete(fs.open, i, i+1)
	if !valid {
		return p, false, false
	}
	p = d.packet()
	return p, p.Payload != nil, false
}

// add stores a fragment, unless it is a duplicate. It returns false for any other overlap, for which Linux discards the
// datagram too.
func (d *datagram) add(f fragment) bool {
	i, found := slices.BinarySearchFunc(d.parts, f.offset, func(p fragment, offset int) int { return p.offset - offset })
	if found {
		return d.parts[i].end() == f.end()
	}
	if len(f.data) == 0 || f.end() > maxDatagram || len(d.parts) == maxFragments {
		return false
	}
	overlapsPrevious := i > 0 && d.parts[i-1].end() > f.offset
	overlapsNext := i < len(d.parts) && d.parts[i].offset < f.end()
	if overlapsPrevious || overlapsNext {
		return false
	}
	f.data = bytes.Clone(f.data)
	d.parts = slices.Insert(d.parts, i, f)
	return true
}

func (d *datagram) complete() bool {
	next := 0
	for _, f := range d.parts {
		if f.offset != next {
			return false
		}
		next = f.end()
	}
	return !d.parts[len(d.parts)-1].more
}

// packet returns a complete datagram. Its ports are zero if it is too short.
func (d *datagram) packet() packet.Packet {
	var b []byte
	for _, f := range d.parts {
		b = append(b, f.data...)
	}
	p := packet.Packet{Src: d.src, Dst: d.dst, Protocol: identity.UDP, Whole: true}
	if len(b) >= 8 {
		p.SrcPort = binary.BigEndian.Uint16(b)
		p.DstPort = binary.BigEndian.Uint16(b[2:])
		length := max(8, int(binary.BigEndian.Uint16(b[4:])))
		p.Payload = b[8:min(len(b), length)]
	}
	return p
}

// readFragment parses a fragment of a UDP datagram. It returns false for any other packet, and for a truncated one. In
// IPv6, the fragment header must be the only extension header.
func readFragment(b []byte) (f fragment, ok bool) {
	const fragmentHeader = 44
	u16 := func(at int) int { return int(binary.BigEndian.Uint16(b[at:])) }
	isIPv4 := len(b) >= 20 && b[0]>>4 == 4 && b[0]&15 >= 5
	isIPv6Fragment := len(b) >= 48 && b[0]>>4 == 6 && b[6] == fragmentHeader
	var begin, end int // of the data
	switch {
	case isIPv4 && identity.Protocol(b[9]) == identity.UDP:
		f.src = netip.AddrFrom4([4]byte(b[12:]))
		f.dst = netip.AddrFrom4([4]byte(b[16:]))
		f.id = uint32(u16(4))
		f.offset = 8 * (u16(6) & 0x1fff)
		f.more = u16(6)&0x2000 != 0
		begin = 4 * int(b[0]&15)
		end = u16(2)
	case isIPv6Fragment && identity.Protocol(b[40]) == identity.UDP:
		f.src = netip.AddrFrom16([16]byte(b[8:]))
		f.dst = netip.AddrFrom16([16]byte(b[24:]))
		f.id = binary.BigEndian.Uint32(b[44:])
		f.offset = u16(42) &^ 7
		f.more = u16(42)&1 != 0
		begin = 48
		end = 40 + u16(4)
	}
	unfragmented := f.offset == 0 && !f.more
	if unfragmented || begin > end || end > len(b) {
		return f, false
	}
	f.data = b[begin:end]
	return f, true
}
