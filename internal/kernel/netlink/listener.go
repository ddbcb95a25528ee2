// Package netlink receives kernel messages on netlink sockets in network namespaces, with one goroutine per socket
// ([Listener.Run]), one for many ([Poller]), or on demand ([Receive]).
package netlink

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
)

// ReadSize is room enough for one read, in bytes: of a batch of a log, or the largest notification (an
// interface with virtual functions, some 16 KiB).
const ReadSize = 32 << 10

// Listener is a netlink socket inside a namespace that hears the kernel and nobody else: a
// process in the container with CAP_NET_ADMIN may send to any netlink socket of its namespace, and
// would otherwise tell us of packets and changes that never were.
//
// It reads what the kernel sends on its own account without allocating, and reports every loss
// (ENOBUFS). Reading is for one goroutine, Close for any.
type Listener struct {
	conn   *netlink.Conn
	raw    syscall.RawConn
	closed atomic.Bool

	into []byte // what the next read fills
	got  []byte
	err  error
	once func(fd uintptr)           // reads into the three above
	done func(fd uintptr) (ok bool) // does, and says whether there was something to read
}

// Listen opens a netlink socket of a protocol (NETLINK_NETFILTER, NETLINK_ROUTE) in the
// namespace at path; empty: the process's own. buffer is the kernel's receive buffer in bytes.
func Listen(path string, protocol, buffer int) (*Listener, error) {
	conn, err := dial(path, protocol)
	if err != nil {
		return nil, err
	}
	s := &Listener{conn: conn}
	s.once = func(fd uintptr) { s.got, s.err = read(int(fd), s.into) }
	s.done = func(fd uintptr) bool { s.once(fd); return s.err != unix.EAGAIN }
	if s.raw, err = conn.SyscallConn(); err == nil {
		// The kernel is our only peer: unicast from other sockets is refused at their send, so that it
		// cannot even fill our buffer. (netlink_getsockbyportid in net/netlink/af_netlink.c.)
		err = s.Control(func(fd int) error { return unix.Connect(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}) })
	}
	if err == nil {
		err = conn.SetReadBuffer(buffer)
	}
	if err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("set up netlink socket in %s: %w", netns.Name(path), err)
	}
	return s, nil
}

// dial opens a netlink connection in the namespace at path; empty: the process's own.
func dial(path string, protocol int) (conn *netlink.Conn, err error) {
	dial := func() error {
		conn, err = netlink.Dial(protocol, nil)
		return err
	}
	if path == "" {
		err = dial()
	} else {
		err = netns.Enter(path, dial)
	}
	if err != nil {
		return nil, fmt.Errorf("open netlink socket in %s: %w", netns.Name(path), err)
	}
	return conn, nil
}

// Control calls f with the descriptor, which is not closed meanwhile.
func (s *Listener) Control(f func(fd int) error) (err error) {
	if e := s.raw.Control(func(fd uintptr) { err = f(int(fd)) }); e != nil {
		return e
	}
	return err
}

// Execute has the kernel do what a message asks for, and gives its refusal. What comes meanwhile is lost: it is for
// a socket that hears nothing yet.
func (s *Listener) Execute(kind uint16, body []byte) error {
	_, err := s.conn.Execute(netlink.Message{
		Header: netlink.Header{Type: netlink.HeaderType(kind), Flags: netlink.Request | netlink.Acknowledge},
		Data:   body,
	})
	return err
}

// Send hands the kernel a whole message.
func (s *Listener) Send(message []byte) error {
	return s.Control(func(fd int) error {
		_, err := unix.Write(fd, message)
		return err
	})
}

// Run hands f what each read gives, until the context ends or Close is called, and then returns nil. Where messages
// were lost, f is told of ENOBUFS.
func (s *Listener) Run(ctx context.Context, buf []byte, f func(b []byte, lost error)) error {
	resume := func() { _ = s.conn.SetReadDeadline(time.Time{}) }
	resume()
	defer context.AfterFunc(ctx, func() { _ = s.conn.SetReadDeadline(time.Unix(1, 0)) })()
	for {
		b, err := s.Receive(buf)
		switch {
		case err == nil, errors.Is(err, unix.ENOBUFS):
			f(b, err)
		case errors.Is(err, os.ErrClosed), ctx.Err() != nil:
			return nil
		case errors.Is(err, os.ErrDeadlineExceeded):
			resume() // the context of an earlier run ended late
		default:
			return err
		}
	}
}

// Receive waits for what the kernel sends next: one or more netlink messages, which refer to buf. ENOBUFS says that
// messages were lost; the socket goes on working.
func (s *Listener) Receive(buf []byte) ([]byte, error) {
	s.into = buf
	for {
		if err := s.raw.Read(s.done); err != nil {
			return nil, s.end(err)
		}
		if len(s.got) > 0 || s.err != nil {
			return s.got, s.err
		}
	}
}

// Poll reads once, without waiting, into a buffer that others use, too: EAGAIN says that there is
// nothing. Like Receive it is for one goroutine.
func (s *Listener) Poll(buf []byte) ([]byte, error) {
	s.into = buf
	if err := s.raw.Control(s.once); err != nil {
		return nil, s.end(err)
	}
	return s.got, s.err
}

func (s *Listener) end(err error) error {
	if s.closed.Load() {
		return os.ErrClosed
	}
	return err
}

// Close ends whatever waits for the socket.
func (s *Listener) Close() error {
	if s.closed.Swap(true) {
		return nil
	}
	return s.conn.Close()
}
