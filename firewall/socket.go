package firewall

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/netlink"
	"github.com/bulkhead-firewall/bulkhead/internal/netns"
)

// socket is a netfilter netlink socket in one namespace. Tables that were made through it with the
// owner flag belong to it until it is closed.
//
// The kernel works on a request while it is being sent: all of the answer is there when sending
// returns, so that nothing here ever waits.
type socket struct {
	fd    int
	port  uint32 // the number by which the kernel knows the owner of a table
	where string // for errors: the namespace
	seq   uint32
	room  int // largest message that fits in the send buffer

	question []byte // the latest one: its room is used again

	// asked says that something was sent and what came back was not read to its end. The kernel is the
	// only one that sends to this socket, and nothing unasked.
	asked bool

	// known is the number of the namespace's latest transaction as far as this socket knows, zero: it does not, and
	// foreign counts how often others had written.
	known, foreign uint32

	guards *Guards // who commits for it; nil: itself

	// calm takes lists that the kernel says were interrupted: what is listed is of a table that belongs
	// to this socket, so that it was something else that changed. Somebody in the container who changes
	// his own tables in a loop would keep us from ever reading ours.
	ignoreInterrupted bool

	// fault is what the kernel answers instead, for tests: before or after it did what was asked. nil:
	// nothing, as ever.
	fault func(done bool) error
}

func (s *socket) fail(done bool) error {
	if s.fault == nil {
		return nil
	}
	return s.fault(done)
}

// errAgain says that the kernel's answer was lost or that something changed in between: what is
// active must be read again.
var errAgain = errors.New("the ruleset changed, or the kernel's answer was lost; read it again")

// openSocket opens a socket in the namespace.
func openSocket(ns *os.File, where string) (*socket, error) {
	s := &socket{fd: -1, where: where, seq: 1}
	err := netns.EnterFile(ns, func() error {
		fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_NETFILTER)
		s.fd = fd
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("open nftables socket in %s: %w", where, err)
	}
	if err := s.setUp(); err != nil {
		return nil, errors.Join(fmt.Errorf("set up nftables socket in %s: %w", where, err), s.close())
	}
	return s, nil
}

func (s *socket) setUp() error {
	if err := unix.Bind(s.fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return err
	}
	return s.prepare()
}

// prepare learns the socket's port and sets its options.
func (s *socket) prepare() error {
	name, err := unix.Getsockname(s.fd)
	if err != nil {
		return err
	}
	s.port = name.(*unix.SockaddrNetlink).Pid
	// The kernel is our only peer: what somebody in the container sends us is refused, so that it cannot
	// fill our buffer and have answers lost. (netlink_getsockbyportid in net/netlink/af_netlink.c.)
	if err := unix.Connect(s.fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return err
	}
	// Extended errors name the attribute that the kernel did not like; without the request itself.
	for _, opt := range []int{unix.NETLINK_EXT_ACK, unix.NETLINK_CAP_ACK} {
		if err := unix.SetsockoptInt(s.fd, unix.SOL_NETLINK, opt, 1); err != nil {
			return err
		}
	}
	if err := unix.SetsockoptInt(s.fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 4<<20); err != nil {
		return err
	}
	return s.makeRoom(4 << 20)
}

// makeRoom sees to it that a batch of n bytes can be sent at once: a batch in two parts would be two
// transactions.
func (s *socket) makeRoom(n int) error {
	if n <= s.room {
		return nil
	}
	// The kernel doubles the number, for its own use.
	if err := unix.SetsockoptInt(s.fd, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, n); err != nil {
		return fmt.Errorf("send buffer of %d bytes: %w", n, err)
	}
	s.room = n
	return nil
}

func (s *socket) close() error {
	if s == nil || s.fd < 0 {
		return nil
	}
	fd := s.fd
	s.fd = -1
	return unix.Close(fd)
}

// others says how often somebody else has written to the namespace, as far as that can be told: the figure is
// another one whenever it happened since the last call.
func (s *socket) others() (uint32, error) {
	now, err := s.generation()
	if err == nil && now != s.known {
		s.known = now
		s.foreign++
	}
	return s.foreign, err
}

// commit sends the batch as one transaction. The error names the message that the kernel refused;
// then nothing of the batch is active.
func (s *socket) commit(b *batch) error {
	if len(b.labels) < 2 {
		return nil
	}
	if s.guards != nil {
		return s.guards.commit(b)
	}
	b.after(s.known)
	err := s.transact(b)
	if s.known != 0 && errors.Is(err, unix.ERESTART) {
		s.known = 0
		s.foreign++
		b.after(0)
		err = s.transact(b)
	}
	switch {
	case s.known == 0:
	case err == nil && b.writes:
		s.known = max(s.known+1, 1) // the kernel leaves zero out, too
	default:
		s.known = s.following(s.known)
	}
	return err
}

// following asks for the number of the latest transaction after one of ours, which has none where it changed nothing;
// zero: somebody else has written, or nobody knows.
func (s *socket) following(before uint32) uint32 {
	now, err := s.generation()
	if err != nil || now-before > 1 {
		return 0
	}
	return now
}

func (s *socket) transact(b *batch) error {
	last := b.finish(s.seq)
	if err := s.simulate(b); err != nil {
		return err
	}
	first := s.seq
	s.seq += uint32(len(b.labels))
	if err := s.makeRoom(len(b.buf) + 4096); err != nil {
		return fmt.Errorf("%s: %w", s.where, err)
	}
	s.drain()
	if err := s.send(b.buf); err != nil {
		return fmt.Errorf("%s: send %d bytes of rules: %w", s.where, len(b.buf), err)
	}
	done := false
	var refused error
	var at uint32 // the message that was refused
	err := s.receive(func(m netlink.Message) bool {
		if m.Kind != unix.NLMSG_ERROR || m.Seq < first || m.Seq > first+last+1 {
			return true
		}
		errno, text := m.Errno()
		switch {
		case errno == 0:
			done = done || m.Seq == first+last
		case refused == nil || at == first:
			// The kernel may name the batch as a whole first, and then the message. What it refuses after
			// that mostly follows from it.
			refused, at = s.refusal(b.labels[m.Seq-first], errno, text), m.Seq
		}
		return true
	})
	switch {
	case refused != nil:
		return refused
	case err != nil:
		return err
	case !done:
		return fmt.Errorf("%s: %w", s.where, errAgain)
	}
	return nil
}

func (s *socket) refusal(label any, errno unix.Errno, text string) error {
	if text != "" {
		return fmt.Errorf("%s: %v: %w (%s)", s.where, label, errno, text)
	}
	return fmt.Errorf("%s: %v: %w", s.where, label, errno)
}

func (s *socket) send(b []byte) error {
	if err := s.fail(false); err != nil {
		return err
	}
	s.asked = true
	if err := netlink.Send(s.fd, b); err != nil {
		return err
	}
	return s.fail(true)
}

// drain throws away answers that nobody waits for any more.
func (s *socket) drain() {
	if !s.asked {
		return
	}
	_ = s.receive(func(netlink.Message) bool { return true })
}

// receive hands over every message that is waiting, until f says false.
func (s *socket) receive(f func(netlink.Message) bool) error {
	err := netlink.Receive(s.fd, f)
	switch err {
	case unix.EAGAIN:
		s.asked = false
		return nil
	case unix.ENOBUFS:
		return fmt.Errorf("%s: %w: %w", s.where, errAgain, err)
	case nil:
		return nil
	}
	return fmt.Errorf("%s: receive from nftables: %w", s.where, err)
}

// dump asks for a list and hands over each entry's attributes. What f keeps it must copy.
func (s *socket) dump(kind int, family Family, what string, fill func(*attrs), f func(Family, []byte)) error {
	return s.ask(kind, unix.NLM_F_DUMP, family, what, fill, f)
}

// get asks for one thing; found is false where it does not exist.
func (s *socket) get(kind int, family Family, what string, fill func(*attrs), f func(Family, []byte)) (bool, error) {
	err := s.ask(kind, unix.NLM_F_ACK, family, what, fill, f)
	if errors.Is(err, unix.ENOENT) {
		return false, nil
	}
	return err == nil, err
}

func (s *socket) ask(kind int, flags uint16, family Family, what string, fill func(*attrs), f func(Family, []byte)) error {
	s.seq++
	s.drain()
	buf := attrs(appendHeader(s.question[:0], unix.NFNL_SUBSYS_NFTABLES<<8|uint16(kind), flags|unix.NLM_F_REQUEST, uint8(family)))
	if fill != nil {
		fill(&buf)
	}
	s.question = buf
	binary.NativeEndian.PutUint32(buf, uint32(len(buf)))
	binary.NativeEndian.PutUint32(buf[8:], s.seq)
	err := s.send(buf)
	if err != nil {
		return fmt.Errorf("%s: read %s: %w", s.where, what, err)
	}
	var failed error
	complete, interrupted := false, false
	err = s.receive(func(m netlink.Message) bool {
		if m.Seq != s.seq {
			return true
		}
		interrupted = interrupted || m.Flags&unix.NLM_F_DUMP_INTR != 0
		switch {
		case m.Kind == unix.NLMSG_DONE:
			complete = true
		case m.Kind == unix.NLMSG_ERROR:
			switch errno, text := m.Errno(); {
			case errno == unix.ENOENT && flags == unix.NLM_F_ACK:
				failed = errno // get only wants to know, and mostly there is none
			case errno != 0:
				failed = s.refusal("read "+what, errno, text)
			}
			complete = true
		case len(m.Body) >= genSize:
			f(Family(m.Body[0]), m.Body[genSize:])
		}
		return !complete
	})
	s.asked = s.asked && !complete // nothing comes after the end
	switch {
	case err != nil:
		return err
	case failed != nil:
		if errors.Is(failed, syscall.EINTR) {
			return fmt.Errorf("%w: %w", errAgain, failed)
		}
		return failed
	case interrupted && !s.ignoreInterrupted || !complete:
		return fmt.Errorf("%s: read %s: %w", s.where, what, errAgain)
	}
	return nil
}
