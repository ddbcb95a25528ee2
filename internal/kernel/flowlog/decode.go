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

// decodeOrigin is what a log prefix says of a packet.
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

// decodeOutcome says what became of a log message.
type decodeOutcome uint8

const (
	decodeForeign   decodeOutcome = iota // not logged by a rule of ours
	decodeMalformed                      // no record can be made of it
	decodePartial                        // a record, though the packet is not as it should be
	decodeWhole
)

// decodeRecord makes a record of a log message: who sent what to whom, as the packet itself says.
//
// It comes with the key under which our rules remember the packet. The Time and Workload of r are the caller's and stay;
// nothing of m is kept.
//
// A packet that shows by its own flags that its sender is the server (SYN with ACK, INIT ACK) gives
// a record with the ends changed over. A TCP or SCTP packet from the middle of a connection gives
// one with Direction zero: it does not say who opened. What the guard stopped is always told with
// the frame's sender as client.
func decodeRecord(m *nflog.Message, r *flow.Record) (LogKey, decodeOutcome) {
	o, known := decodePrefix(m.Prefix)
	if !known {
		return LogKey{}, decodeForeign
	}
	etherType := m.EtherType
	switch m.Family { // in the inet family the packet header may be unset on the way out
	case unix.AF_INET:
		etherType = unix.ETH_P_IP
	case unix.AF_INET6:
		etherType = unix.ETH_P_IPV6
	}
	p := packet.Read(etherType, m.Payload)
	key := o.key(&p)
	if o.event == flow.NewConnection && (!p.Whole || !p.Src.IsValid()) {
		return key, decodeMalformed // nothing may be learned from it
	}
	*r = flow.Record{
		Time: r.Time, Workload: r.Workload,
		Sensor: o.sensor, Event: o.event, Direction: o.direction, Verdict: o.verdict,
		Client: p.Src, Server: p.Dst, Protocol: p.Protocol, ClientPort: p.SrcPort, Port: p.DstPort,
		Count: 1, Bytes: p.Length,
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

// decodeSides corrects client and server by what a packet says of its own place in a connection.
func decodeSides(r *flow.Record, flags byte) {
	const ( // RFC 9293, 3.1 and RFC 9260, 3.2
		syn, ack      = 0x02, 0x10
		initC, initAK = 1, 2
	)
	var opens, answer bool
	switch r.Protocol {
	case identity.TCP:
		opens, answer = flags&(syn|ack) == syn, flags&(syn|ack) == syn|ack
	case identity.SCTP:
		opens, answer = flags == initC, flags == initAK
	default:
		return
	}
	switch {
	case opens:
	case answer:
		r.Client, r.Server = r.Server, r.Client
		r.ClientPort, r.Port = r.Port, r.ClientPort
		r.Direction = policy.Egress + policy.Ingress - r.Direction
	default:
		r.Direction = 0
	}
}
