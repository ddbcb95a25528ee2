package sockdiag

import (
	"encoding/binary"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
)

// Origin tells which end opened a TCP connection.
type Origin uint8

const (
	Unknown  Origin = iota
	Accepted        // the peer opened it
	Dialed          // the local end opened it
)

// TCPWithOrigins is like [Conn.TCP], and also tells which end opened each connection.
func (d *Conn) TCPWithOrigins() (Sockets, error) {
	out := Sockets{Listening: map[uint16]bool{}}
	var readings []counters // of out.Open
	err := d.dumpTCP("sockets", allStates, func(b []byte) {
		out.add(b)
		if len(out.Open) > len(readings) {
			readings = append(readings, readCounters(b))
		}
	})
	if err != nil {
		return out, err
	}

	for i, c := range readings {
		if s := &out.Open[i]; c.inFlight {
			s.Origin = d.originInFlight(*s, c)
		} else {
			s.Origin = c.origin()
		}
	}
	return out, nil
}

// counters describe what a socket has sent.
type counters struct {
	state    uint8
	valid    bool   // the other fields can show the origin
	inFlight bool   // some segments are not acknowledged yet
	acked    uint64 // sequence numbers
	data     uint64 // bytes, without retransmissions
	queued   uint32 // sequence numbers that are not acknowledged, including notSent
	notSent  uint32
}

// readCounters decodes a struct inet_diag_msg with its struct tcp_info.
func readCounters(body []byte) counters {
	const ( // offsets in the two structures
		writeQueue = 60

		options, unackedSegments, bytesAcked, notSent, bytesSent, bytesResent = 5, 24, 120, 144, 200, 208
	)
	const fastOpen = 32 | 128 // TCPI_OPT_SYN_DATA, TCPI_OPT_TFO_CHILD: such a socket is accepted earlier

	u32, u64 := binary.NativeEndian.Uint32, binary.NativeEndian.Uint64
	c := counters{state: body[1], queued: u32(body[writeQueue:])}
	for kind, info := range netlink.Attributes(body[diagMessage:]) {
		if kind == diagInfo && len(info) >= bytesResent+8 && info[options]&fastOpen == 0 {
			c.valid, c.inFlight = true, u32(info[unackedSegments:]) > 0
			c.acked, c.notSent = u64(info[bytesAcked:]), u32(info[notSent:])
			c.data = u64(info[bytesSent:]) - u64(info[bytesResent:])
		}
	}
	return c
}

// origin derives the origin of a connection.
//
// A socket has no flag for it, but its counters differ: the acknowledged bytes of a socket that dialed include its SYN,
// while an accepted socket is created after its SYN was acknowledged. The sequence numbers that a socket has used
// therefore exceed its data by one or by none. Any other difference means that the counters changed while the kernel
// read them, or that it counted a segment that it could not send.
//
// Source: tcp_snd_una_update, tcp_create_openreq_child and tcp_get_info in net/ipv4.
func (c counters) origin() Origin {
	switch {
	case c.state == tcpSynSent:
		return Dialed
	case c.state == tcpSynReceived:
		return Accepted
	case !c.valid:
		return Unknown
	}

	used := c.acked
	if c.inFlight {
		used += uint64(c.queued - c.notSent)
	}
	if sentFIN := c.state != tcpEstablished && c.state != tcpCloseWait && c.notSent == 0; sentFIN {
		used--
	}
	switch used {
	case c.data:
		return Accepted
	case c.data + 1:
		return Dialed
	}
	return Unknown
}

// maxReadings limits the queries for a connection that never pauses. Each takes microseconds.
const maxReadings = 64

// originInFlight returns the origin of a connection that had segments in flight at its last reading.
//
// The kernel reads the length of the queue before it locks the socket for the other counters, so those of a busy
// connection may not belong together. They do if they have not changed since the previous reading. If it never
// pauses, the majority decides: a torn reading names the wrong origin only if it is off by exactly one.
func (d *Conn) originInFlight(s Socket, last counters) Origin {
	const extensionsOffset = unix.NLMSG_HDRLEN + 2 // idiag_ext in struct inet_diag_req_v2
	var votes [Dialed + 1]int
	for range maxReadings {
		votes[last.origin()]++
		request := d.request(unix.SOCK_DIAG_BY_FAMILY, 0, s.Family, unix.IPPROTO_TCP, allStates, s.id[:])
		request[extensionsOffset] = withTCPInfo

		var next counters
		if d.query(request, func(b []byte) { next = readCounters(b) }) != nil { // the connection has ended
			break
		}
		if next == last || !next.inFlight {
			return next.origin()
		}
		last = next
	}

	switch {
	case votes[Accepted] > votes[Dialed]:
		return Accepted
	case votes[Dialed] > votes[Accepted]:
		return Dialed
	}
	return Unknown
}
