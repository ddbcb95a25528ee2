package sockdiag

import (
	"encoding/binary"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
)

// Activity describes how much a TCP connection has been used, and by whom.
type Activity struct {
	// Exchanges estimates the number of request-response pairs. It counts the data segments in the direction that has
	// fewer, so that one large transfer does not count as many exchanges.
	Exchanges uint64
	Idle      time.Duration // time since the peer last sent data or an acknowledgment

	Inode, UID uint32 // see [Conn.Owner]
}

// Established calls f for each established TCP connection.
func (d *Conn) Established(f func(Socket, Activity)) error {
	return d.dumpTCP("connections", 1<<tcpEstablished, func(body []byte) {
		a := readActivity(body)
		a.Inode, a.UID = readOwner(body)
		f(readSocket(body), a)
	})
}

// readActivity decodes the struct tcp_info of a socket. It returns the zero value if there is none.
func readActivity(body []byte) (a Activity) {
	const ( // offsets in struct tcp_info (uapi/linux/tcp.h)
		lastDataRecv = 52
		lastAckRecv  = 56
		dataSegsIn   = 152
		dataSegsOut  = 156
	)
	for kind, info := range netlink.Attributes(body[diagMessage:]) {
		if kind != diagInfo || len(info) < dataSegsOut+4 {
			continue
		}
		field := func(offset int) uint32 { return binary.NativeEndian.Uint32(info[offset:]) }
		a.Exchanges = uint64(min(field(dataSegsIn), field(dataSegsOut)))
		a.Idle = time.Duration(min(field(lastDataRecv), field(lastAckRecv))) * time.Millisecond
	}
	return a
}
