// Package packet reads the headers of a packet as Linux reads them. See [Read].
package packet

import (
	"encoding/binary"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// Packet is what the headers of one packet say. Ports are zero where it has none, or where they are not in what was
// copied of it.
type Packet struct {
	Src, Dst netip.Addr
	Protocol identity.Protocol
	SrcPort  uint16 // the identifier for echo requests and replies
	DstPort  uint16 // the type for ICMP and ICMPv6
	Flags    byte   // of TCP, byte 13 of its header; the type of the first chunk for SCTP
	Seq      uint32 // of TCP
	Length   uint64 // of the whole packet in bytes, however little of it was copied
	// Third is what nftables takes for the destination port (`th dport`), whatever it is; for ICMP and ICMPv6 type × 256 + code.
	Third    uint16
	Fragment bool   // a later fragment: it has no transport header
	First    bool   // a first fragment: others follow
	Whole    bool   // everything above is as the sender wrote it
	Payload  []byte // of TCP and UDP; nil where Linux would refuse the header
}

// Read reads a packet that begins at its network header. What could be read is in the answer also when Whole is false.
//
// Options are not looked at: what Linux ignores in them must not hide a connection. Neither is what is inside a tunnel:
// the outer packet is the one that was judged.
func Read(etherType uint16, b []byte) Packet {
	p := Packet{Length: uint64(len(b))}
	switch etherType {
	case unix.ETH_P_IP:
		rest, ok := p.ipv4(b)
		p.Whole = ok && p.transport(rest, identity.ICMP)
	case unix.ETH_P_IPV6:
		rest, ok := p.ipv6(b)
		// An IPv4-mapped address is never right on the wire (RFC 4038, 4.2).
		p.Whole = ok && p.transport(rest, identity.ICMPv6) && !p.Src.Is4In6() && !p.Dst.Is4In6()
		p.Src, p.Dst = p.Src.Unmap(), p.Dst.Unmap()
	case unix.ETH_P_ARP:
		p.Whole = p.arp(b)
	default: // the ethertype is all there is to say
		p.Whole = true
	}
	return p
}

// ReadIP is Read of a packet that says itself which IP it is.
func ReadIP(b []byte) Packet {
	if len(b) > 0 && b[0]>>4 == 6 {
		return Read(unix.ETH_P_IPV6, b)
	}
	return Read(unix.ETH_P_IP, b)
}

// ipv4 reads the header of RFC 791, 3.1, and gives what is behind it.
func (p *Packet) ipv4(b []byte) (rest []byte, ok bool) {
	if len(b) < 20 || b[0]>>4 != 4 {
		return nil, false
	}
	header, total := int(b[0]&15)*4, int(binary.BigEndian.Uint16(b[2:]))
	if total == 0 { // longer than the field can say (BIG TCP)
		total = len(b)
	}
	if header < 20 || header > len(b) || header > total {
		return nil, false
	}
	const more, offset = 0x2000, 0x1fff
	fragment := binary.BigEndian.Uint16(b[6:])
	p.Fragment = fragment&offset != 0
	p.First = fragment&more != 0 && !p.Fragment
	p.Src, p.Dst = netip.AddrFrom4([4]byte(b[12:16])), netip.AddrFrom4([4]byte(b[16:20]))
	p.Protocol, p.Length = identity.Protocol(b[9]), uint64(total)
	return b[header:min(total, len(b))], true
}

// ipv6 reads the header of RFC 8200, 3, and the extension headers that the kernel itself passes over to find the
// transport (ipv6_ext_hdr in net/ipv6/exthdrs_core.c). Each is at least eight bytes, so the walk ends.
func (p *Packet) ipv6(b []byte) (rest []byte, ok bool) {
	if len(b) < 40 || b[0]>>4 != 6 {
		return nil, false
	}
	p.Src, p.Dst = netip.AddrFrom16([16]byte(b[8:24])), netip.AddrFrom16([16]byte(b[24:40]))
	p.Protocol = identity.Protocol(b[6])
	size := int(binary.BigEndian.Uint16(b[4:]))
	p.Length = 40 + uint64(size)
	if rest = b[40:]; size > 0 && size < len(rest) {
		rest = rest[:size]
	}
	for !p.Fragment {
		header := 8
		switch p.Protocol {
		case unix.IPPROTO_HOPOPTS, unix.IPPROTO_DSTOPTS, unix.IPPROTO_ROUTING, unix.IPPROTO_FRAGMENT, unix.IPPROTO_AH:
		default:
			return rest, true
		}
		if len(rest) < header {
			return nil, false
		}
		switch p.Protocol {
		case unix.IPPROTO_FRAGMENT:
			p.Fragment = binary.BigEndian.Uint16(rest[2:])&^7 != 0
			p.First = rest[3]&1 != 0 && !p.Fragment
		case unix.IPPROTO_AH:
			header = (int(rest[1]) + 2) * 4 // RFC 4302, 2.2
		default:
			header = (int(rest[1]) + 1) * 8
		}
		p.Protocol = identity.Protocol(rest[0])
		if len(rest) < header {
			return nil, false
		}
		rest = rest[header:]
	}
	return rest, true
}

// transport reads what is behind the IP headers; icmp is the one that belongs to their family. It is false where a
// header is missing that must be there.
func (p *Packet) transport(b []byte, icmp identity.Protocol) bool {
	switch {
	case !p.Protocol.HasPorts() && !p.Protocol.IsICMP():
		if len(b) >= 4 {
			p.Third = binary.BigEndian.Uint16(b[2:])
		}
		return true
	case p.Fragment:
		return true
	case p.Protocol == icmp:
		return p.message(b)
	}
	return p.ports(b)
}

// ports reads a header of TCP (RFC 9293, 3.1), UDP or SCTP (RFC 9260, 3.2).
func (p *Packet) ports(b []byte) bool {
	switch {
	case p.Protocol == identity.TCP && len(b) > 13:
		p.Seq, p.Flags = binary.BigEndian.Uint32(b[4:]), b[13]
		if header := int(b[12]>>4) * 4; header >= 20 && header <= len(b) {
			p.Payload = b[header:]
		}
	case p.Protocol == identity.UDP && len(b) >= 8:
		p.Payload = b[8:]
		if n := int(binary.BigEndian.Uint16(b[4:])); n >= 8 && n < len(b) {
			p.Payload = b[8:n]
		}
	case p.Protocol == identity.SCTP && len(b) > 12:
		p.Flags = b[12]
	default: // cut off, or the ICMP of the other family
		return false
	}
	p.SrcPort, p.DstPort = binary.BigEndian.Uint16(b), binary.BigEndian.Uint16(b[2:])
	p.Third = p.DstPort
	return true
}

// message reads a header of ICMP (RFC 792) or ICMPv6 (RFC 4443).
func (p *Packet) message(b []byte) bool {
	if len(b) < 4 || p.Protocol == identity.ICMP && len(b) < 8 {
		return false
	}
	request, reply := byte(8), byte(0)
	if p.Protocol == identity.ICMPv6 {
		request, reply = 128, 129
	}
	if (b[0] == request || b[0] == reply) && len(b) >= 6 {
		p.SrcPort = binary.BigEndian.Uint16(b[4:])
	}
	p.DstPort, p.Third = uint16(b[0]), binary.BigEndian.Uint16(b)
	return true
}

// arp reads the addresses of RFC 826 for IPv4.
func (p *Packet) arp(b []byte) bool {
	if len(b) < 8 || b[5] != 4 {
		return false
	}
	hardware := int(b[4])
	if b = b[8:]; len(b) < 2*hardware+8 {
		return false
	}
	p.Src, p.Dst = netip.AddrFrom4([4]byte(b[hardware:])), netip.AddrFrom4([4]byte(b[2*hardware+4:]))
	return true
}
