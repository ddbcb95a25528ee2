// Package dnspacket extracts DNS responses from packets ([Read]) and reassembled TCP streams ([Streams]).
package dnspacket

import (
	"net/netip"

	"github.com/bulkhead-firewall/bulkhead/internal/protocol/packet"
)

// Read reads a packet from a DNS server, over UDP or TCP. It is false for anything else, and for later fragments.
func Read(b []byte) (p packet.Packet, ok bool) {
	p = packet.ReadIP(b)
	return p, p.Whole && p.SrcPort == 53 && p.Payload != nil
}

// Client is whom a packet is for: the server's address, and the port that asked it.
func Client(p packet.Packet) netip.AddrPort { return netip.AddrPortFrom(p.Src, p.DstPort) }
