package story

import (
	"cmp"
	"errors"
	"fmt"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A carrier has the sockets of a [stream], and makes one exchange at a time.
//
// No result depends on how long an exchange takes. A busy machine delays programs but loses no packet, so the signs of
// a gap are an error, a retransmission, and a response that never arrives.
type carrier interface {
	// open creates the sockets. The error is that of the traffic which this takes.
	open(w *world, path probe) error
	// send begins an exchange, and gives up the previous one. It does not block.
	send()
	// receive returns the result of the exchange, or errPending. It does not block.
	receive() error
	close()
}

var (
	errPending       = errors.New("got no response")
	errRetransmitted = errors.New("lost a packet, and retransmitted it")
)

// An attempt makes a new connection, datagram or query each time, from a new port.
type attempt struct{ probe }

func (a *attempt) open(_ *world, path probe) error {
	a.probe = path
	a.from.enter(a.probe.open)
	return nil
}

func (a *attempt) send() {
	disconnect(a.fd)
	a.transmit()
}

func (a *attempt) receive() error {
	switch pending := collect([]*probe{&a.probe}, 0); {
	case len(pending) > 0:
		return errPending
	case !a.passed:
		return errors.New("was refused or reset")
	case a.query == nil && retransmissions(a.fd) > 0:
		return errRetransmitted
	}
	return nil
}

func (a *attempt) close() { abort(a.fd) }

// A connection stays open. The story has both of its sockets, and they take turns to send a byte.
type connection struct {
	halfClosed bool // the client has closed its side, so only the server sends

	sender, receiver int
	err              error // of the latest write
}

func (c *connection) open(w *world, path probe) error {
	path.from.enter(path.open)
	c.sender, c.receiver = path.fd, -1
	path.transmit()
	poll(longWait, func() bool { return len(collect([]*probe{&path}, shortWait)) == 0 })
	if _, err := unix.Write(path.fd, []byte(holdRequest)); err != nil {
		return fmt.Errorf("was not opened: %w", err)
	}

	select {
	case conn := <-w.heldConnections:
		defer conn.Close()
		raw, err := conn.SyscallConn()
		must(err)
		must(raw.Control(func(fd uintptr) { c.receiver, err = unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0) }))
		must(err)
	case <-time.After(longWait):
		return errPending
	}

	if c.halfClosed {
		c.sender, c.receiver = c.receiver, c.sender
		return unix.Shutdown(c.receiver, unix.SHUT_WR)
	}
	return nil
}

func (c *connection) send() {
	if !c.halfClosed {
		c.sender, c.receiver = c.receiver, c.sender
	}
	c.acknowledge()
	c.err = unix.Send(c.sender, []byte("."), unix.MSG_NOSIGNAL)
}

// acknowledge turns delayed acknowledgements off for a moment, because a late one would cause a retransmission.
func (c *connection) acknowledge() {
	_ = unix.SetsockoptInt(c.receiver, unix.IPPROTO_TCP, unix.TCP_QUICKACK, 1) // receive reports a broken socket
}

func (c *connection) receive() error {
	n, err := unix.Read(c.receiver, make([]byte, 1))
	c.acknowledge()
	switch err = cmp.Or(c.err, err); {
	case err == unix.EAGAIN:
		return errPending
	case err != nil:
		return fmt.Errorf("ended: %w", err)
	case n == 0:
		return errors.New("was closed")
	case retransmissions(c.sender) > 0:
		return errRetransmitted
	}
	return nil
}

func (c *connection) close() {
	abort(c.sender)
	abort(c.receiver)
}

// A lateResponse is a datagram that is sent when the carrier opens. Each exchange is a response to it.
type lateResponse struct {
	attempt
	respond func()
}

func (l *lateResponse) open(w *world, path probe) error {
	path.query = []byte(holdRequest)
	must(l.attempt.open(w, path))
	l.transmit()
	select {
	case l.respond = <-w.heldResponses:
		return nil
	case <-time.After(longWait):
		return errPending
	}
}

func (l *lateResponse) send() { l.respond() }

// disconnect resets the connection of a socket and releases its port; see AF_UNSPEC in connect(2). The socket can then
// connect again, which costs much less than entering its namespace for a new one.
func disconnect(fd int) {
	var unspecified unix.RawSockaddr
	_, _, _ = unix.Syscall(unix.SYS_CONNECT, uintptr(fd), uintptr(unsafe.Pointer(&unspecified)), unsafe.Sizeof(unspecified))
	_, _ = unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_ERROR) // this clears the error of the reset
}

// abort closes a socket so that it sends nothing later.
func abort(fd int) {
	disconnect(fd)
	unix.Close(fd)
}

// retransmissions returns the number of segments that a TCP socket had to send again.
func retransmissions(fd int) uint32 {
	info, _ := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO) // it fails only for another kind of socket
	return info.Total_retrans
}
