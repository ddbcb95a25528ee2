package netlink

import (
	"encoding/binary"

	"golang.org/x/sys/unix"
)

// Links is the body of an RTM_GETLINK request that omits statistics, which the kernel would have to sum over all
// processors. Older kernels omit only the IPv6 statistics; newer ones omit the byte counters too.
var Links = linksRequest()

func linksRequest() []byte {
	const skipStats = 1 << 3 // RTEXT_FILTER_SKIP_STATS
	header := make([]byte, unix.SizeofIfInfomsg)
	return AppendAttribute(header, unix.IFLA_EXT_MASK, binary.NativeEndian.AppendUint32(nil, skipStats))
}

// List sends an rtnetlink dump request on a dedicated socket and reads the result. It never blocks, because the kernel
// produces the list as it is read. It returns EINTR if the list changed meanwhile.
func List(fd int, kind uint16, body []byte, seq uint32, f func(Message)) error {
	req := AppendMessage(nil, kind, unix.NLM_F_REQUEST|unix.NLM_F_DUMP, seq, body)
	if err := Send(fd, req); err != nil {
		return err
	}
	changed := false    // the list changed during the dump
	errno := unix.EINTR // stays EINTR unless the kernel reports an error or completes an unchanged list
	err := Receive(fd, func(m Message) bool {
		if m.Seq != seq {
			return true // the response to another request
		}
		changed = changed || m.Flags&unix.NLM_F_DUMP_INTR != 0
		switch m.Kind {
		case unix.NLMSG_ERROR:
			errno, _ = m.Errno()
		case unix.NLMSG_DONE:
			if !changed {
				errno = 0
			}
		default:
			f(m)
			return true
		}
		return false
	})
	if err != nil && err != unix.EAGAIN {
		return err
	}
	if errno != 0 {
		return errno
	}
	return nil
}
