package dnsgate

import (
	"context"
	"encoding/binary"
	"math"
	"os"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
)

// ExitWriter has another process write a message to a socket when this process or ctx ends. It returns when ctx ends.
type ExitWriter func(ctx context.Context, duplicate func() (*os.File, error), message []byte)

// releaseMessage returns the requests that give up the queue. The kernel drops the packets of a queue that loses its
// reader, so they are accepted first. The requests have no effect once another socket has bound the queue.
func (a *Answers) releaseMessage() (out []byte) {
	if !a.cfg.Closed {
		out = append(nfqResize(0), AcceptAll()...) // further responses pass
	}

	const commandUnbind = 2 // NFQNL_CFG_CMD_UNBIND
	body := nfqHeader()
	body.Bytes(nfqConfigCommand, []byte{commandUnbind, 0, 0, 0})
	return netlink.AppendMessage(out, nfqConfig, unix.NLM_F_REQUEST, 0, body)
}

// ReleaseWaiting delivers the responses that are in the queue, without waiting for [Answers.Run], which still learns
// them. It may be called from any goroutine.
func ReleaseWaiting(a *Answers) {
	if sock := a.bound.Load(); sock != nil {
		_ = sock.Send(AcceptAll()) // it fails if the queue is closed, and thus empty
	}
}

// AcceptAll returns the requests that accept all queued packets, when they are written to the socket of the queue.
func AcceptAll() (out []byte) {
	// A batch ends at an ID, which the kernel compares in serial number arithmetic. These cover every range of IDs.
	for _, last := range []uint32{math.MaxInt32, math.MaxUint32, math.MaxInt32} {
		body := nfqHeader()
		body.Bytes(nfqVerdictHead, binary.BigEndian.AppendUint32([]byte{0, 0, 0, nfAccept}, last))
		out = netlink.AppendMessage(out, nfqVerdictBatch, unix.NLM_F_REQUEST, 0, body)
	}
	return out
}

// nfqResize returns the request that sets the length of the queue.
func nfqResize(packets uint32) []byte {
	body := nfqHeader()
	body.U32(nfqConfigLength, packets)
	return netlink.AppendMessage(nil, nfqConfig, unix.NLM_F_REQUEST, 0, body)
}

// duplicate returns another descriptor of the queue's socket.
func (a *Answers) duplicate() (socket *os.File, err error) {
	err = a.sock.Control(func(fd int) error {
		fd, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
		if err == nil {
			socket = os.NewFile(uintptr(fd), "queue of DNS responses")
		}
		return err
	})
	return socket, err
}

// releaseLate delivers the responses of a reader that is behind. A first packet may then be lost, but no lookup fails.
func (a *Answers) releaseLate() {
	if !a.cfg.Closed {
		ReleaseWaiting(a)
	}
}
