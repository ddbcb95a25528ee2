package sockdiag

import (
	"encoding/binary"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
)

// Activity is the use of a TCP connection so far.
type Activity struct {
	// Exchanges approximates requests with their responses: the data segments of the quieter direction, so that
	// one large transfer does not count as many.
	Exchanges uint64
	Idle      time.Duration // since the peer last sent data or an acknowledgment
}

// Established calls f for each established TCP connection.
func (d *Conn) Established(f func(Socket, Activity)) error {
	const (
		established = 1 // TCP_ESTABLISHED
		info        = 2 // INET_DIAG_INFO
		// Offsets in struct tcp_info (uapi/linux/tcp.h).
		lastDataRecv, lastAckRecv, dataSegsIn, dataSegsOut = 52, 56, 152, 156
	)
	read := func(body []byte) {
		var a Activity
		for kind, v := range netlink.Attributes(body[diagMessage:]) {
			if kind == info && len(v) >= dataSegsOut+4 {
				at := func(offset int) uint32 { return binary.NativeEndian.Uint32(v[offset:]) }
				a = Activity{uint64(min(at(dataSegsIn), at(dataSegsOut))), time.Duration(min(at(lastDataRecv), at(lastAckRecv))) * time.Millisecond}
			}
		}
		f(readSocket(body), a)
	}
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		request := d.request(unix.SOCK_DIAG_BY_FAMILY, unix.NLM_F_DUMP, family, unix.IPPROTO_TCP, 1<<(info-1), 1<<established, make([]byte, 48))
		if err := d.ask(request, read); err != nil {
			return fmt.Errorf("%s: list connections: %w", d.where, err)
		}
	}
	return nil
}
