package flow

import (
	"net/netip"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Sensor is where a record was taken.
type Sensor uint8

const (
	InNamespace Sensor = iota // in the workload's own namespace
	AtGuard                   // on the host's end of the workload's veth
)

// Event is the reason for a record.
type Event uint8

const (
	NewConnection Event = iota + 1 // the first packet of a connection with a new (peer, protocol, port)
	Denied                         // a packet that the ruleset dropped
	Spoof                          // the guard dropped a frame whose sender was not the workload
	Raw                            // the guard dropped a frame that bypassed the namespace's rules
	Usage                          // no packet: counters of a known peer, read back from the kernel
)

// Record is one observation by the kernel in one workload. The first packet of the connection determines the client and
// the server; port numbers never do.
type Record struct {
	Time       time.Time
	Workload   string // ID of the workload in whose namespace or at whose guard it was taken
	Sensor     Sensor
	Event      Event
	Direction  policy.Direction // Egress if the workload is the client; zero if unknown, and Client is then the sender
	Client     netip.Addr       // unmapped, no zone
	Server     netip.Addr       // as the client dialled it: may be a virtual address
	Protocol   identity.Protocol
	ClientPort uint16 // the identifier for echo requests; 0 when not known; never part of an edge
	Port       uint16 // the server's port; the type for ICMP and ICMPv6
	Verdict    policy.Verdict
	Count      uint64 // connections (evaluated datagrams for UDP); at least 1 except for Usage
	Bytes      uint64
	EtherType  uint16  // for Spoof and Raw: the frame's ethertype
	SourceMAC  [6]byte // for Spoof
	// Late is set for a record that was recovered from the kernel's sets after the log may have missed it. It counts
	// only if this end has not reported its edge since.
	Late bool
	// Unanswered is set if the server's end reports a connection to a port without a listener.
	Unanswered bool
	// Repeat is set for a record that counts further occurrences of an event that was already reported.
	Repeat bool
	// Activity is set for a record made from open sockets: the number of exchanges on them so far, at least 1.
	// Such a record counts as a connection only if this end has not reported the edge before.
	Activity uint64
}

// Stopped reports whether policy stopped a connection, or would have in mode enforce.
func (r *Record) Stopped() bool {
	return r.Event == Denied || r.Event == NewConnection && r.Verdict != policy.Allow
}
