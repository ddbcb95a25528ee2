// Package dnspacket extracts DNS responses from packets ([Read]) and reassembled TCP streams ([Streams]).
package dnspacket

import (
	"net/netip"

	"github.com/bulkhead-firewall/bulkhead/internal/protocol/packet"
)

// Read parses a UDP or TCP packet. It returns false for any other packet, including later fragments. The rules have
// checked that it comes from a resolver, whose port may be any.
func Read(b []byte) (p packet.Packet, ok bool) {
	p = packet.ReadIP(b)
	return p, p.Whole && p.Payload != nil
}

// Client identifies the query that a response belongs to, by the server's address and the client's port.
func Client(p packet.Packet) netip.AddrPort { return netip.AddrPortFrom(p.Src, p.DstPort) }
