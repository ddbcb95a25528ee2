// Package packet parses the headers of a packet in the same way as Linux. See [Read].
package packet

import (
	"encoding/binary"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// Packet has the header fields of one packet. Ports are zero if the protocol has none or the packet was truncated
// before them.
type Packet struct {
	Src, Dst netip.Addr
	Protocol identity.Protocol
	SrcPort  uint16 // the identifier for echo requests and replies
	DstPort  uint16 // the type for ICMP and ICMPv6
	Flags    byte   // the TCP flags, or the type of the first SCTP chunk
	Seq      uint32 // the TCP sequence number
	Length   uint64 // the original length in bytes, even if the packet was truncated
	// Third is the third part of the key under which the packet is looked up in an nftables set. It is bytes 2 and 3 of the
	// transport header ("th dport"), even if the protocol has no ports. For ICMP and ICMPv6 it is type × 256 + code.
	Third    uint16
	Fragment bool   // the packet is a later fragment, which has no transport header
	First    bool   // the packet is the first of several fragments
	Whole    bool   // all headers are present and valid
	Payload  []byte // the TCP or UDP payload; nil if Linux would reject the header
}

// Read parses a packet that starts at its network header. If Whole is false, the result has the fields that could be
// parsed.
//
// Options are skipped, so that an invalid one that Linux ignores cannot hide a connection. Tunnels are not decoded,
// because the rules evaluate only the outer packet.
func Read(etherType uint16, b []byte) Packet {
	p := Packet{Length: uint64(len(b))}
	switch etherType {
	case unix.ETH_P_IP:
		rest, ok := p.ipv4(b)
		if ok {
			p.Whole = p.transport(rest, identity.ICMP)
		}
	case unix.ETH_P_IPV6:
		rest, ok := p.ipv6(b)
		if ok {
			p.Whole = p.transport(rest, identity.ICMPv6)
		}
		if p.Src.Is4In6() || p.Dst.Is4In6() { // not valid on the wire (RFC 4038, 4.2)
			p.Whole = false
		}
		p.Src, p.Dst = p.Src.Unmap(), p.Dst.Unmap()
	case unix.ETH_P_ARP:
		p.Whole = p.arp(b)
	default: // other protocols are identified by their EtherType alone
		p.Whole = true
	}
	return p
}

// ReadIP is like [Read], but detects the IP version from the packet.
func ReadIP(b []byte) Packet {
	if len(b) > 0 && b[0]>>4 == 6 {
		return Read(unix.ETH_P_IPV6, b)
	}
	return Read(unix.ETH_P_IP, b)
}

// ipv4 parses the IPv4 header (RFC 791, 3.1) and returns its payload.
func (p *Packet) ipv4(b []byte) (rest []byte, ok bool) {
	if len(b) < 20 || b[0]>>4 != 4 {
		return nil, false
	}
	header := int(b[0]&15) * 4
	total := int(binary.BigEndian.Uint16(b[2:]))
	if total == 0 { // the length does not fit in the field (BIG TCP)
		total = len(b)
	}
	if header < 20 || header > len(b) || header > total {
		return nil, false
	}
	const more, offset = 0x2000, 0x1fff
	fragment := binary.BigEndian.Uint16(b[6:])
	p.Fragment = fragment&offset != 0
	p.First = fragment&more != 0 && !p.Fragment
	p.Src = netip.AddrFrom4([4]byte(b[12:16]))
	p.Dst = netip.AddrFrom4([4]byte(b[16:20]))
	p.Protocol = identity.Protocol(b[9])
	p.Length = uint64(total)
	return b[header:min(total, len(b))], true
}

// ipv6 parses the IPv6 header (RFC 8200, 3) and skips the same extension headers as the kernel does to find the
// transport header (ipv6_ext_hdr in net/ipv6/exthdrs_core.c). Each has at least eight bytes, so the loop ends.
func (p *Packet) ipv6(b []byte) (rest []byte, ok bool) {
	if len(b) < 40 || b[0]>>4 != 6 {
		return nil, false
	}
	p.Src = netip.AddrFrom16([16]byte(b[8:24]))
	p.Dst = netip.AddrFrom16([16]byte(b[24:40]))
	p.Protocol = identity.Protocol(b[6])
	size := int(binary.BigEndian.Uint16(b[4:]))
	p.Length = 40 + uint64(size)
	rest = b[40:]
	if size > 0 && size < len(rest) {
		rest = rest[:size]
	}
	for !p.Fragment {
		header := 8
		switch p.Protocol {
		case unix.IPPROTO_HOPOPTS, unix.IPPROTO_DSTOPTS, unix.IPPROTO_ROUTING, unix.IPPROTO_FRAGMENT, unix.IPPROTO_AH:
			// An extension header, which is skipped below.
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

// transport parses the transport header, and returns false if a required header is missing. icmp is the ICMP protocol
// of the packet's family.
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

// ports parses a TCP (RFC 9293, 3.1), UDP or SCTP (RFC 9260, 3.2) header.
func (p *Packet) ports(b []byte) bool {
	switch {
	case p.Protocol == identity.TCP && len(b) > 13:
		p.Seq = binary.BigEndian.Uint32(b[4:])
		p.Flags = b[13]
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
	default: // truncated, or ICMP of the other address family
		return false
	}
	p.SrcPort = binary.BigEndian.Uint16(b)
	p.DstPort = binary.BigEndian.Uint16(b[2:])
	p.Third = p.DstPort
	return true
}

// message parses an ICMP (RFC 792) or ICMPv6 (RFC 4443) header.
func (p *Packet) message(b []byte) bool {
	header := 8
	echoRequest := byte(8)
	echoReply := byte(0)
	if p.Protocol == identity.ICMPv6 {
		header = 4
		echoRequest = 128
		echoReply = 129
	}
	if len(b) < header {
		return false
	}
	if (b[0] == echoRequest || b[0] == echoReply) && len(b) >= 6 {
		p.SrcPort = binary.BigEndian.Uint16(b[4:])
	}
	p.DstPort = uint16(b[0])
	p.Third = binary.BigEndian.Uint16(b)
	return true
}

// arp reads the addresses of RFC 826 for IPv4.
func (p *Packet) arp(b []byte) bool {
	if len(b) < 8 || b[5] != 4 { // b[5] is the length of a protocol address
		return false
	}
	hardware := int(b[4]) // the length of a hardware address
	b = b[8:]
	if len(b) < 2*hardware+8 {
		return false
	}
	p.Src = netip.AddrFrom4([4]byte(b[hardware:]))
	p.Dst = netip.AddrFrom4([4]byte(b[2*hardware+4:]))
	return true
}
