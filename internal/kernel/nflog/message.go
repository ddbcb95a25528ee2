package nflog

import (
	"cmp"
	"encoding/binary"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
)

// PacketKind is the netlink message type of a logged packet.
const PacketKind = unix.NFNL_SUBSYS_ULOG << 8

// Attributes of an NFLOG message that are read here.
// Source: enum nfulnl_attr_type in uapi/linux/netfilter/nfnetlink_log.h.
const (
	attrPacketHeader = 1 // __be16 ethertype, __u8 hook
	attrTimestamp    = 3 // __be64 seconds, __be64 microseconds; only for incoming packets, since Linux 5.18
	attrInDev        = 4 // __be32 ifindex
	attrOutDev       = 5 // __be32 ifindex
	attrPortIn       = 6 // __be32 ifindex of the bridge port; indev is the bridge then
	attrPortOut      = 7
	attrHardwareAddr = 8  // __be16 length, padding, __u8 address[8]: the frame's sender
	attrPayload      = 9  // from the network header on; netdev egress: from the Ethernet header on
	attrPrefix       = 10 // NUL-terminated string
	attrSequence     = 12 // __be32, incremented for each packet of the group
)

// Message is a decoded NFLOG message. Its slices refer to the receive buffer.
type Message struct {
	Family    byte // the family of the chain: 2 for IPv4, 10 for IPv6, 5 for netdev
	EtherType uint16
	InDev     int
	OutDev    int
	MAC       []byte
	Payload   []byte
	Prefix    []byte
	Sequence  uint32
	Numbered  bool
	Time      time.Time // zero if the kernel sent none
}

// Parse decodes the body of a netlink message: struct nfgenmsg and attributes. It returns false if a mandatory
// attribute is missing.
func Parse(body []byte) (m Message, ok bool) {
	if len(body) < headerBytes {
		return m, false
	}
	m.Family = body[0]
	var portIn, portOut int // bridge ports
	for kind, v := range netlink.Attributes(body[headerBytes:]) {
		switch {
		case kind == attrPacketHeader && len(v) >= 3:
			m.EtherType = binary.BigEndian.Uint16(v)
		case kind == attrTimestamp && len(v) == 16:
			seconds := int64(binary.BigEndian.Uint64(v))
			microseconds := int64(binary.BigEndian.Uint64(v[8:]))
			m.Time = time.Unix(seconds, microseconds*1000)
		case kind == attrInDev && len(v) == 4:
			m.InDev = int(binary.BigEndian.Uint32(v))
		case kind == attrOutDev && len(v) == 4:
			m.OutDev = int(binary.BigEndian.Uint32(v))
		case kind == attrPortIn && len(v) == 4:
			portIn = int(binary.BigEndian.Uint32(v))
		case kind == attrPortOut && len(v) == 4:
			portOut = int(binary.BigEndian.Uint32(v))
		case kind == attrHardwareAddr && len(v) == 12 && binary.BigEndian.Uint16(v) == 6:
			m.MAC = v[4:10]
		case kind == attrPayload:
			m.Payload = v
		case kind == attrPrefix:
			m.Prefix = v
			if n := len(v); n > 0 && v[n-1] == 0 {
				m.Prefix = v[:n-1]
			}
		case kind == attrSequence && len(v) == 4:
			m.Sequence = binary.BigEndian.Uint32(v)
			m.Numbered = true
		}
	}
	if m.Family == unix.AF_BRIDGE {
		m.InDev = cmp.Or(portIn, m.InDev)
		m.OutDev = cmp.Or(portOut, m.OutDev)
	}
	netdevEgress := m.Family == familyNetdev && m.InDev == 0 && m.OutDev != 0
	if netdevEgress && len(m.Payload) >= ethernetHeader {
		// A guard on the egress hook inside the namespace logs the frame with its Ethernet header.
		m.MAC = m.Payload[6:12]
		m.EtherType = binary.BigEndian.Uint16(m.Payload[12:])
		m.Payload = m.Payload[ethernetHeader:]
	}
	return m, m.Prefix != nil && m.Payload != nil
}

const (
	familyNetdev   = 5  // NFPROTO_NETDEV
	ethernetHeader = 14 // addresses and ethertype
	headerBytes    = 4  // struct nfgenmsg: family, version, group
)
