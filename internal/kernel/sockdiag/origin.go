package sockdiag

import (
	"encoding/binary"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
)

// Origin tells which end opened a TCP connection.
type Origin uint8

const (
	Unknown  Origin = iota
	Accepted        // the peer opened it
	Dialed          // the local end opened it
)

// readOrigin derives the origin of a connection from its struct inet_diag_msg and struct tcp_info.
//
// A socket has no flag for it, but its counters differ: the acknowledged bytes of a socket that dialed include its SYN,
// while an accepted socket is created after its SYN was acknowledged. The sequence numbers that a socket has used
// therefore exceed its data by one or by none. Any other difference means that the counters changed while the kernel
// read them, or that it counted a segment that it could not send.
//
// Source: tcp_snd_una_update, tcp_create_openreq_child and tcp_get_info in net/ipv4.
func readOrigin(body []byte) Origin {
	const ( // offsets in struct inet_diag_msg and struct tcp_info
		writeQueue = 60

		options, unackedSegments, bytesAcked, notSent, bytesSent, bytesResent = 5, 24, 120, 144, 200, 208
	)
	const fastOpen = 32 | 128 // TCPI_OPT_SYN_DATA, TCPI_OPT_TFO_CHILD: such a socket is accepted earlier

	state := body[1]
	switch state {
	case tcpSynSent:
		return Dialed
	case tcpSynReceived:
		return Accepted
	}
	for kind, info := range netlink.Attributes(body[diagMessage:]) {
		if kind != diagInfo || len(info) < bytesResent+8 || info[options]&fastOpen != 0 {
			continue
		}
		u32, u64 := binary.NativeEndian.Uint32, binary.NativeEndian.Uint64
		used := u64(info[bytesAcked:])
		if u32(info[unackedSegments:]) > 0 {
			used += uint64(u32(body[writeQueue:]) - u32(info[notSent:]))
		}
		if sentFIN := state != tcpEstablished && state != tcpCloseWait && u32(info[notSent:]) == 0; sentFIN {
			used--
		}
		switch data := u64(info[bytesSent:]) - u64(info[bytesResent:]); used {
		case data:
			return Accepted
		case data + 1:
			return Dialed
		}
	}
	return Unknown
}
