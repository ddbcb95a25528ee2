package flowlog

import (
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nflog"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/packet"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// decodeOrigin describes the rule that logged a packet, as identified by its log prefix.
type decodeOrigin struct {
	sensor    flow.Sensor
	event     flow.Event
	direction policy.Direction
	verdict   policy.Verdict
}

func decodePrefix(prefix []byte) (o decodeOrigin, known bool) {
	switch string(prefix) {
	case nftnames.PrefixOutAllow:
		return decodeOrigin{flow.InNamespace, flow.NewConnection, policy.Egress, policy.Allow}, true
	case nftnames.PrefixOutAlert:
		return decodeOrigin{flow.InNamespace, flow.NewConnection, policy.Egress, policy.Alert}, true
	case nftnames.PrefixOutDeny:
		return decodeOrigin{flow.InNamespace, flow.Denied, policy.Egress, policy.Deny}, true
	case nftnames.PrefixInAllow:
		return decodeOrigin{flow.InNamespace, flow.NewConnection, policy.Ingress, policy.Allow}, true
	case nftnames.PrefixInAlert:
		return decodeOrigin{flow.InNamespace, flow.NewConnection, policy.Ingress, policy.Alert}, true
	case nftnames.PrefixInDeny:
		return decodeOrigin{flow.InNamespace, flow.Denied, policy.Ingress, policy.Deny}, true
	case nftnames.PrefixSpoof:
		return decodeOrigin{flow.AtGuard, flow.Spoof, policy.Egress, policy.Deny}, true
	case nftnames.PrefixForeign:
		return decodeOrigin{flow.AtGuard, flow.Spoof, policy.Egress, policy.Alert}, true
	case nftnames.PrefixRaw:
		return decodeOrigin{flow.AtGuard, flow.Raw, policy.Egress, policy.Deny}, true
	}
	return decodeOrigin{}, false
}

// decodeOutcome is the result of decoding a log message.
type decodeOutcome uint8

const (
	decodeForeign   decodeOutcome = iota // not logged by one of Bulkhead's rules
	decodeMalformed                      // too malformed to yield a record
	decodePartial                        // malformed, but a partial record was decoded
	decodeWhole
)

// decodeRecord fills r from a log message, except for Time and Workload, and returns the key of the set element that
// the rules added for the packet. It retains nothing of m.
//
// If the flags of a packet show that the server sent it (SYN with ACK, INIT ACK), the ends are swapped. A TCP or SCTP
// packet from the middle of a connection does not identify the client, so its Direction is zero. In a record from a
// guard, the client is always the sender of the frame.
func decodeRecord(m *nflog.Message, r *flow.Record) (LogKey, decodeOutcome) {
	o, known := decodePrefix(m.Prefix)
	if !known {
		return LogKey{}, decodeForeign
	}
	etherType := m.EtherType
	switch m.Family { // in the inet family, outgoing packets may have no EtherType
	case unix.AF_INET:
		etherType = unix.ETH_P_IP
	case unix.AF_INET6:
		etherType = unix.ETH_P_IPV6
	}
	p := packet.Read(etherType, m.Payload)
	key := o.key(&p)
	if o.event == flow.NewConnection && (!p.Whole || !p.Src.IsValid()) {
		return key, decodeMalformed // a malformed packet must not be learned
	}
	*r = flow.Record{
		Time:       r.Time,
		Workload:   r.Workload,
		Sensor:     o.sensor,
		Event:      o.event,
		Direction:  o.direction,
		Verdict:    o.verdict,
		Client:     p.Src,
		Server:     p.Dst,
		Protocol:   p.Protocol,
		ClientPort: p.SrcPort,
		Port:       p.DstPort,
		Count:      1,
		Bytes:      p.Length,
	}
	if o.sensor == flow.AtGuard {
		r.EtherType = etherType
		copy(r.SourceMAC[:], m.MAC)
	} else {
		decodeSides(r, p.Flags)
	}
	if !p.Whole {
		return key, decodePartial
	}
	return key, decodeWhole
}

// decodeSides corrects the client and server by the flags of a TCP or SCTP packet.
func decodeSides(r *flow.Record, flags byte) {
	const ( // RFC 9293, 3.1 and RFC 9260, 3.2
		syn, ack                = 0x02, 0x10
		chunkInit, chunkInitAck = 1, 2
	)
	var fromClient, fromServer bool
	switch r.Protocol {
	case identity.TCP:
		fromClient = flags&(syn|ack) == syn
		fromServer = flags&(syn|ack) == syn|ack
	case identity.SCTP:
		fromClient = flags == chunkInit
		fromServer = flags == chunkInitAck
	default:
		return
	}
	switch {
	case fromClient: // the ends are already right
	case fromServer:
		r.Client, r.Server = r.Server, r.Client
		r.ClientPort, r.Port = r.Port, r.ClientPort
		r.Direction = policy.Egress + policy.Ingress - r.Direction // the opposite direction
	default:
		r.Direction = 0
	}
}
