package nft

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
)

// Socket is a netfilter netlink socket in one namespace. Tables that were made through it with the
// owner flag belong to it until it is closed.
//
// The kernel works on a request while it is being sent: all of the answer is there when sending
// returns, so that nothing here ever waits.
type Socket struct {
	FD    int
	Port  uint32 // the number by which the kernel knows the owner of a table
	Where string // for errors: the namespace
	Seq   uint32
	Room  int // largest message that fits in the send buffer

	Question []byte // the latest one: its room is used again

	// Asked says that something was sent and what came back was not read to its end. The kernel is the
	// only one that sends to this socket, and nothing unasked.
	Asked bool

	// Known is the number of the namespace's latest transaction as far as this socket knows, zero: it does not, and
	// foreign counts how often others had written.
	Known, Foreign uint32

	delegate func(*Batch) error // commits through another socket, which owns the tables; may be nil

	// calm takes lists that the kernel says were interrupted: what is listed is of a table that belongs
	// to this socket, so that it was something else that changed. Somebody in the container who changes
	// his own tables in a loop would keep us from ever reading ours.
	IgnoreInterrupted bool

	// Fault is what the kernel answers instead, for tests: before or after it did what was asked. nil:
	// nothing, as ever.
	Fault func(done bool) error
}

func (s *Socket) fail(done bool) error {
	if s.Fault == nil {
		return nil
	}
	return s.Fault(done)
}

// ErrAgain says that the kernel's answer was lost or that something changed in between: what is
// active must be read again.
var ErrAgain = errors.New("the ruleset changed, or the kernel's answer was lost; read it again")

// OpenSocket opens a socket in the namespace.
func OpenSocket(ns *os.File, where string) (*Socket, error) {
	s := &Socket{FD: -1, Where: where, Seq: 1}
	err := netns.EnterFile(ns, func() error {
		fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_NETFILTER)
		s.FD = fd
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("open nftables socket in %s: %w", where, err)
	}
	if err := s.setUp(); err != nil {
		return nil, errors.Join(fmt.Errorf("set up nftables socket in %s: %w", where, err), s.Close())
	}
	return s, nil
}

func (s *Socket) setUp() error {
	if err := unix.Bind(s.FD, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return err
	}
	return s.Prepare()
}

// Prepare learns the socket's port and sets its options.
func (s *Socket) Prepare() error {
	name, err := unix.Getsockname(s.FD)
	if err != nil {
		return err
	}
	s.Port = name.(*unix.SockaddrNetlink).Pid
	// The kernel is our only peer: what somebody in the container sends us is refused, so that it cannot
	// fill our buffer and have answers lost. (netlink_getsockbyportid in net/netlink/af_netlink.c.)
	if err := unix.Connect(s.FD, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return err
	}
	// Extended errors name the attribute that the kernel did not like; without the request itself.
	for _, opt := range []int{unix.NETLINK_EXT_ACK, unix.NETLINK_CAP_ACK} {
		if err := unix.SetsockoptInt(s.FD, unix.SOL_NETLINK, opt, 1); err != nil {
			return err
		}
	}
	if err := unix.SetsockoptInt(s.FD, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 4<<20); err != nil {
		return err
	}
	return s.makeRoom(4 << 20)
}

// makeRoom sees to it that a batch of n bytes can be sent at once: a batch in two parts would be two
// transactions.
func (s *Socket) makeRoom(n int) error {
	if n <= s.Room {
		return nil
	}
	// The kernel doubles the number, for its own use.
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

// ForeignChanges says how often somebody else has written to the namespace, as far as that can be told: the figure is
// another one whenever it happened since the last call.
func (s *Socket) ForeignChanges() (uint32, error) {
	now, err := s.Generation()
	if err == nil && now != s.Known {
		s.Known = now
		s.Foreign++
	}
	return s.Foreign, err
}

// Commit sends the batch as one transaction. The error names the message that the kernel refused;
// then nothing of the batch is active.
func (s *Socket) Commit(b *Batch) error {
	if len(b.Labels) < 2 {
		return nil
	}
	if s.delegate != nil {
		return s.delegate(b)
	}
	b.after(s.Known)
	err := s.transact(b)
	if s.Known != 0 && errors.Is(err, unix.ERESTART) {
		s.Known = 0
		s.Foreign++
		b.after(0)
		err = s.transact(b)
	}
	switch {
	case s.Known == 0:
	case err == nil && b.Writes:
		s.Known = max(s.Known+1, 1) // the kernel leaves zero out, too
	default:
		s.Known = s.following(s.Known)
	}
	return err
}

// following asks for the number of the latest transaction after one of ours, which has none where it changed nothing;
// zero: somebody else has written, or nobody knows.
func (s *Socket) following(before uint32) uint32 {
	now, err := s.Generation()
	if err != nil || now-before > 1 {
		return 0
	}
	return now
}

func (s *Socket) transact(b *Batch) error {
	last := b.finish(s.Seq)
	if err := s.simulate(b); err != nil {
		return err
	}
	first := s.Seq
	s.Seq += uint32(len(b.Labels))
	if err := s.makeRoom(len(b.Buf) + 4096); err != nil {
		return fmt.Errorf("%s: %w", s.Where, err)
	}
	s.Drain()
	if err := s.Send(b.Buf); err != nil {
		return fmt.Errorf("%s: send %d bytes of rules: %w", s.Where, len(b.Buf), err)
	}
	done := false
	var refused error
	var at uint32 // the message that was refused
	err := s.Receive(func(m netlink.Message) bool {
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
			refused, at = s.Refusal(b.Labels[m.Seq-first], errno, text), m.Seq
		}
		return true
	})
	switch {
	case refused != nil:
		return refused
	case err != nil:
		return err
	case !done:
		return fmt.Errorf("%s: %w", s.Where, ErrAgain)
	}
	return nil
}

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

// Drain throws away answers that nobody waits for any more.
func (s *Socket) Drain() {
	if !s.Asked {
		return
	}
	_ = s.Receive(func(netlink.Message) bool { return true })
}

// Receive hands over every message that is waiting, until f says false.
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

// Dump asks for a list and hands over each entry's attributes. What f keeps it must copy.
func (s *Socket) Dump(kind int, family Family, what string, fill func(*Attrs), f func(Family, []byte)) error {
	return s.ask(kind, unix.NLM_F_DUMP, family, what, fill, f)
}

// Get asks for one thing; found is false where it does not exist.
func (s *Socket) Get(kind int, family Family, what string, fill func(*Attrs), f func(Family, []byte)) (bool, error) {
	err := s.ask(kind, unix.NLM_F_ACK, family, what, fill, f)
	if errors.Is(err, unix.ENOENT) {
		return false, nil
	}
	return err == nil, err
}

func (s *Socket) ask(kind int, flags uint16, family Family, what string, fill func(*Attrs), f func(Family, []byte)) error {
	s.Seq++
	s.Drain()
	buf := Attrs(AppendHeader(s.Question[:0], unix.NFNL_SUBSYS_NFTABLES<<8|uint16(kind), flags|unix.NLM_F_REQUEST, uint8(family)))
	if fill != nil {
		fill(&buf)
	}
	s.Question = buf
	binary.NativeEndian.PutUint32(buf, uint32(len(buf)))
	binary.NativeEndian.PutUint32(buf[8:], s.Seq)
	err := s.Send(buf)
	if err != nil {
		return fmt.Errorf("%s: read %s: %w", s.Where, what, err)
	}
	var failed error
	complete, interrupted := false, false
	err = s.Receive(func(m netlink.Message) bool {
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
				failed = errno // get only wants to know, and mostly there is none
			case errno != 0:
				failed = s.Refusal("read "+what, errno, text)
			}
			complete = true
		case len(m.Body) >= GenSize:
			f(Family(m.Body[0]), m.Body[GenSize:])
		}
		return !complete
	})
	s.Asked = s.Asked && !complete // nothing comes after the end
	switch {
	case err != nil:
		return err
	case failed != nil:
		if errors.Is(failed, syscall.EINTR) {
			return fmt.Errorf("%w: %w", ErrAgain, failed)
		}
		return failed
	case interrupted && !s.IgnoreInterrupted || !complete:
		return fmt.Errorf("%s: read %s: %w", s.Where, what, ErrAgain)
	}
	return nil
}

// OpenNode opens the node's namespace. The caller's own is that of its thread, which is asked on a
// goroutine that no one has moved elsewhere.
func OpenNode(path string) (f *os.File, err error) {
	if path != netns.OwnPath {
		return netns.Open(path)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		f, err = netns.Open(path)
	}()
	<-done
	return f, err
}

// CommitThrough makes commit send the batches of s. The tables then belong to owner.
func (s *Socket) CommitThrough(owner *Socket, commit func(*Batch) error) {
	s.delegate, s.Port = commit, owner.Port
}
