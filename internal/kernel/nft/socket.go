package nft

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
)

// Socket is a netfilter netlink socket in one namespace. It owns the tables that it creates with the owner flag until
// it is closed.
//
// The kernel processes a request during the send call, so the response is ready when that returns and no method blocks
// on a receive.
type Socket struct {
	FD    int
	Port  uint32 // identifies the socket as the owner of a table
	Where string // names the namespace in errors
	Seq   uint32
	Room  int // largest message that fits in the send buffer

	request Attrs // the latest request, whose buffer is reused

	// Asked is set while part of a response may be unread. Otherwise the receive buffer is empty, because the kernel
	// sends to this socket only in response to a request.
	Asked bool

	// Known is the latest generation of the namespace's ruleset that this socket has seen, or zero. Foreign counts how
	// often a write by another socket was detected.
	Known, Foreign uint32

	delegate func(*Batch) error // commits through another socket, which owns the tables; may be nil

	// IgnoreInterrupted accepts dumps that the kernel marks as interrupted. Set it for tables that only this socket can
	// change; otherwise a container that changes its own tables in a loop could prevent every read.
	IgnoreInterrupted bool

	// Fault injects errors for tests, before a request is sent and after it is done. It may be nil.
	Fault func(done bool) error
}

func (s *Socket) fail(done bool) error {
	if s.Fault == nil {
		return nil
	}
	return s.Fault(done)
}

// ErrAgain means that the kernel's response was lost or the ruleset changed concurrently, so the active rules must be
// read again.
var ErrAgain = errors.New("the ruleset changed, or the kernel's answer was lost; read it again")

// OpenSocket opens a socket in the namespace.
func OpenSocket(ns *os.File, where string) (*Socket, error) {
	s := &Socket{FD: -1, Where: where, Seq: 1}
	err := netns.EnterFile(ns, func() (err error) {
		s.FD, err = netlink.Open(unix.NETLINK_NETFILTER)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("open nftables socket in %s: %w", where, err)
	}
	if err = unix.Bind(s.FD, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err == nil {
		err = s.Prepare()
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("set up nftables socket in %s: %w", where, err), s.Close())
	}
	return s, nil
}

// Prepare reads the port of the socket and sets its options.
func (s *Socket) Prepare() error {
	name, err := unix.Getsockname(s.FD)
	if err != nil {
		return err
	}
	s.Port = name.(*unix.SockaddrNetlink).Pid
	// Connecting to the kernel rejects messages from the container, which could otherwise fill the buffer and cause
	// responses to be lost (netlink_getsockbyportid in net/netlink/af_netlink.c).
	if err := unix.Connect(s.FD, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return err
	}
	// Errors name the rejected attribute and do not echo the request.
	for _, opt := range []int{unix.NETLINK_EXT_ACK, unix.NETLINK_CAP_ACK} {
		if err := unix.SetsockoptInt(s.FD, unix.SOL_NETLINK, opt, 1); err != nil {
			return err
		}
	}
	if err := unix.SetsockoptInt(s.FD, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 4<<20); err != nil {
		return err
	}
	return s.growSendBuffer(4 << 20)
}

// growSendBuffer grows the send buffer for a batch of n bytes, because a batch sent in two parts would be two transactions.
func (s *Socket) growSendBuffer(n int) error {
	if n <= s.Room {
		return nil
	}
	// The kernel doubles the value to allow for its overhead.
	if err := unix.SetsockoptInt(s.FD, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, n); err != nil {
		return fmt.Errorf("send buffer of %d bytes: %w", n, err)
	}
	s.Room = n
	return nil
}

func (s *Socket) Close() error {
	if s == nil || s.FD < 0 {
		return nil
	}
	fd := s.FD
	s.FD = -1
	return unix.Close(fd)
}

// Refusal returns the error for a message that the kernel rejected. text is the kernel's explanation, if any.
func (s *Socket) Refusal(label any, errno unix.Errno, text string) error {
	if text != "" {
		return fmt.Errorf("%s: %v: %w (%s)", s.Where, label, errno, text)
	}
	return fmt.Errorf("%s: %v: %w", s.Where, label, errno)
}

func (s *Socket) Send(b []byte) error {
	if err := s.fail(false); err != nil {
		return err
	}
	s.Asked = true
	if err := netlink.Send(s.FD, b); err != nil {
		return err
	}
	return s.fail(true)
}

// Drain discards unread responses.
func (s *Socket) Drain() {
	if !s.Asked {
		return
	}
	_ = s.Receive(func(netlink.Message) bool { return true })
}

// Receive calls f for each waiting message until f returns false.
func (s *Socket) Receive(f func(netlink.Message) bool) error {
	err := netlink.Receive(s.FD, f)
	switch err {
	case unix.EAGAIN:
		s.Asked = false
		return nil
	case unix.ENOBUFS:
		return fmt.Errorf("%s: %w: %w", s.Where, ErrAgain, err)
	case nil:
		return nil
	}
	return fmt.Errorf("%s: receive from nftables: %w", s.Where, err)
}

// Dump requests a list and calls f with the attributes of each entry, which are valid only during the call.
func (s *Socket) Dump(kind int, family Family, label string, fill func(*Attrs), f func(Family, []byte)) error {
	return s.query(kind, unix.NLM_F_DUMP, family, label, fill, f)
}

// Get requests one object and reports whether it exists.
func (s *Socket) Get(kind int, family Family, label string, fill func(*Attrs), f func(Family, []byte)) (bool, error) {
	err := s.query(kind, unix.NLM_F_ACK, family, label, fill, f)
	if errors.Is(err, unix.ENOENT) {
		return false, nil
	}
	return err == nil, err
}

func (s *Socket) query(kind int, flags uint16, family Family, label string, fill func(*Attrs), f func(Family, []byte)) error {
	s.Seq++
	s.Drain()
	buf := Attrs(AppendHeader(s.request[:0], unix.NFNL_SUBSYS_NFTABLES<<8|uint16(kind), flags|unix.NLM_F_REQUEST, uint8(family)))
	if fill != nil {
		fill(&buf)
	}
	s.request = buf
	binary.NativeEndian.PutUint32(buf, uint32(len(buf)))
	binary.NativeEndian.PutUint32(buf[seqOffset:], s.Seq)
	if err := s.Send(buf); err != nil {
		return fmt.Errorf("%s: read %s: %w", s.Where, label, err)
	}
	return s.receiveResponse(flags, label, f)
}

// receiveResponse calls f for each object in the response to the latest query, which was sent with the given flags.
func (s *Socket) receiveResponse(flags uint16, label string, f func(Family, []byte)) error {
	var failed error
	complete := false
	interrupted := false
	err := s.Receive(func(m netlink.Message) bool {
		if m.Seq != s.Seq {
			return true
		}
		interrupted = interrupted || m.Flags&unix.NLM_F_DUMP_INTR != 0
		switch {
		case m.Kind == unix.NLMSG_DONE:
			complete = true
		case m.Kind == unix.NLMSG_ERROR:
			switch errno, text := m.Errno(); {
			case errno == unix.ENOENT && flags == unix.NLM_F_ACK:
				failed = errno // not formatted, because this is the common result of Get
			case errno != 0:
				failed = s.Refusal("read "+label, errno, text)
			}
			complete = true
		case len(m.Body) >= GenSize:
			f(Family(m.Body[0]), m.Body[GenSize:])
		}
		return !complete
	})
	s.Asked = s.Asked && !complete // a complete response leaves nothing to read
	switch {
	case err != nil:
		return err
	case errors.Is(failed, unix.EINTR):
		return fmt.Errorf("%w: %w", ErrAgain, failed)
	case failed != nil:
		return failed
	case !complete || (interrupted && !s.IgnoreInterrupted):
		return fmt.Errorf("%s: read %s: %w", s.Where, label, ErrAgain)
	}
	return nil
}

// Open opens a socket in the namespace at path. The socket keeps the namespace alive.
func Open(path string) (*Socket, error) {
	ns, err := netns.Open(path)
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	return OpenSocket(ns, path)
}

// OpenNode opens a socket in the namespace of the process.
func OpenNode() (*Socket, error) {
	ns, err := netns.OpenNode("")
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	return OpenSocket(ns, "the node's namespace")
}
