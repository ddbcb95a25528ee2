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

// ReadSize is the buffer size for one read. It fits a batch of log messages, or the largest notification (about 16 KiB,
// for an interface with virtual functions).
const ReadSize = 32 << 10

// Listener is a netlink socket in a namespace that accepts messages only from the kernel. A process in the container
// with CAP_NET_ADMIN can send to any netlink socket there, and could otherwise forge events.
//
// It reads without allocating, and reports every loss as ENOBUFS. Only one goroutine may read; any may call Close.
type Listener struct {
	conn   *netlink.Conn
	raw    syscall.RawConn
	closed atomic.Bool

	// The callbacks for raw are created once and communicate through these fields, so that a read allocates nothing.
	readBuf  []byte // the buffer for the next read
	data     []byte
	err      error
	readOnce func(fd uintptr)           // reads once into readBuf, and sets data and err
	tryRead  func(fd uintptr) (ok bool) // calls readOnce, and reports whether a message was available
}

// Listen opens a netlink socket for a protocol (NETLINK_NETFILTER, NETLINK_ROUTE) in the namespace at path, or in the
// caller's if path is empty. buffer is the size of the kernel's receive buffer in bytes.
func Listen(path string, protocol, buffer int) (*Listener, error) {
	conn, err := dial(path, protocol)
	if err != nil {
		return nil, err
	}
	s := &Listener{conn: conn}
	s.readOnce = func(fd uintptr) { s.data, s.err = read(int(fd), s.readBuf) }
	s.tryRead = func(fd uintptr) bool {
		s.readOnce(fd)
		return s.err != unix.EAGAIN
	}
	if err := s.setUp(buffer); err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("set up netlink socket in %s: %w", netns.Name(path), err)
	}
	return s, nil
}

// setUp connects the socket to the kernel and sets the size of its receive buffer.
func (s *Listener) setUp(buffer int) (err error) {
	if s.raw, err = s.conn.SyscallConn(); err != nil {
		return err
	}
	// Connecting to the kernel makes unicast from other sockets fail, so they cannot fill the buffer
	// (netlink_getsockbyportid in net/netlink/af_netlink.c).
	kernel := &unix.SockaddrNetlink{Family: unix.AF_NETLINK}
	if err := s.Control(func(fd int) error { return unix.Connect(fd, kernel) }); err != nil {
		return err
	}
	return s.conn.SetReadBuffer(buffer)
}

// dial opens a netlink connection in the namespace at path, or in the caller's if path is empty.
func dial(path string, protocol int) (conn *netlink.Conn, err error) {
	connect := func() error {
		conn, err = netlink.Dial(protocol, nil)
		return err
	}
	if path == "" {
		err = connect()
	} else {
		err = netns.Enter(path, connect)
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

// Execute sends a request and returns the kernel's error. It discards other messages, so call it before the socket
// receives events.
func (s *Listener) Execute(kind uint16, body []byte) error {
	_, err := s.conn.Execute(netlink.Message{
		Header: netlink.Header{Type: netlink.HeaderType(kind), Flags: netlink.Request | netlink.Acknowledge},
		Data:   body,
	})
	return err
}

// Send sends a complete message to the kernel.
func (s *Listener) Send(message []byte) error {
	return s.Control(func(fd int) error {
		_, err := unix.Write(fd, message)
		return err
	})
}

// Run calls f with the result of each read, or with ENOBUFS if messages were lost. It returns nil when the context ends
// or Close is called.
func (s *Listener) Run(ctx context.Context, buf []byte, f func(b []byte, lost error)) error {
	resume := func() { _ = s.conn.SetReadDeadline(time.Time{}) }
	resume()
	interruptRead := func() { _ = s.conn.SetReadDeadline(time.Unix(1, 0)) }
	stop := context.AfterFunc(ctx, interruptRead)
	defer stop()
	for {
		b, err := s.Receive(buf)
		switch {
		case err == nil || errors.Is(err, unix.ENOBUFS):
			f(b, err)
		case errors.Is(err, os.ErrClosed) || ctx.Err() != nil:
			return nil
		case errors.Is(err, os.ErrDeadlineExceeded):
			resume() // the deadline was set for the context of an earlier run
		default:
			return err
		}
	}
}

// Receive waits for one or more messages from the kernel and returns them in buf. ENOBUFS means that messages were
// lost; the socket remains usable.
func (s *Listener) Receive(buf []byte) ([]byte, error) {
	s.readBuf = buf
	for {
		if err := s.raw.Read(s.tryRead); err != nil {
			return nil, s.closedOr(err)
		}
		if len(s.data) > 0 || s.err != nil {
			return s.data, s.err
		}
	}
}

// Poll is like Receive, but returns EAGAIN instead of waiting.
func (s *Listener) Poll(buf []byte) ([]byte, error) {
	s.readBuf = buf
	if err := s.raw.Control(s.readOnce); err != nil {
		return nil, s.closedOr(err)
	}
	return s.data, s.err
}

func (s *Listener) closedOr(err error) error {
	if s.closed.Load() {
		return os.ErrClosed
	}
	return err
}

// Close closes the socket and interrupts any read.
func (s *Listener) Close() error {
	if s.closed.Swap(true) {
		return nil
	}
	return s.conn.Close()
}
