package netlink

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// pauseTime is how long a socket is paused after it has exceeded its rate limit. If its buffer overflows meanwhile,
	// the loss is reported.
	pauseTime = 100 * time.Millisecond
	// pollBatch is the number of sockets that one epoll call returns. Each is read once and then goes to the end of the
	// queue.
	pollBatch = 64
	// pollIdle is the interval at which an idle poller confirms that no message is waiting.
	pollIdle = 10 * time.Second
)

// Poller reads the sockets of many namespaces in turn, with one goroutine and one buffer. Each socket is rate limited,
// so a flooded one delays the others by at most one read.
type Poller struct {
	file  *os.File // the epoll set; the runtime polls it, so no thread blocks
	raw   syscall.RawConn
	rate  float64 // the sustained cost per second that one socket may cause
	burst float64 // the burst limit of that cost

	began   time.Time
	drained atomic.Int64 // the last time at which no socket had a message, in nanoseconds since began

	mu    sync.Mutex
	last  int32             // the latest ID that was assigned
	socks map[int32]*Polled // keyed by their ID in the epoll set
}

// Polled is one socket of a [Poller]. Its mutex is held while its [Take] function runs.
type Polled struct {
	poller   *Poller
	number   int32
	Listener *Listener
	handle   Take
	pauses   *atomic.Uint64 // counts how often the socket was paused; may be nil

	mu       sync.Mutex
	removed  bool
	budget   float64 // the remaining budget; the socket is paused if it is negative
	refilled time.Time
	paused   *time.Timer
}

// Take processes the result of one read, which may be empty. ENOBUFS means that messages were lost. It returns the cost
// of the work for the rate limit, and whether to continue reading.
type Take func(b []byte, err error) (cost int, more bool)

// NewPoller returns a poller without sockets. rate and burst limit the cost that each socket may cause; see [Take].
func NewPoller(rate, burst float64) (*Poller, error) {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("make epoll set: %w", err)
	}
	if err := unix.SetNonblock(fd, true); err != nil { // so that os.NewFile gives it to the runtime's poller
		return nil, errors.Join(fmt.Errorf("make epoll set: %w", err), unix.Close(fd))
	}
	p := &Poller{
		file:  os.NewFile(uintptr(fd), "epoll set"),
		rate:  rate,
		burst: burst,
		began: time.Now(),
		socks: map[int32]*Polled{},
	}
	if p.raw, err = p.file.SyscallConn(); err != nil {
		return nil, errors.Join(fmt.Errorf("make epoll set: %w", err), p.file.Close())
	}
	return p, nil
}

// Add makes Run call handle for the messages of sock. pauses counts how often the socket is paused, and may be nil.
func (p *Poller) Add(sock *Listener, pauses *atomic.Uint64, handle Take) (*Polled, error) {
	s := &Polled{poller: p, Listener: sock, handle: handle, pauses: pauses, budget: p.burst, refilled: time.Now()}
	p.mu.Lock()
	p.last++
	s.number = p.last
	p.socks[s.number] = s
	p.mu.Unlock()
	if err := s.arm(unix.EPOLL_CTL_ADD); err != nil {
		s.Leave()
		return nil, fmt.Errorf("poll a socket: %w", err)
	}
	return s, nil
}

// Lag returns how long a message may have waited to be read, unless its socket was rate limited. It is large if the
// process got no CPU or cannot keep up.
func (p *Poller) Lag() time.Duration { return time.Since(p.began) - time.Duration(p.drained.Load()) }

// Run reads until ctx ends or Close is called, and then returns nil.
func (p *Poller) Run(ctx context.Context) error {
	_ = p.file.SetReadDeadline(time.Now().Add(pollIdle))
	interruptWait := func() { _ = p.file.SetReadDeadline(time.Unix(1, 0)) }
	stop := context.AfterFunc(ctx, interruptWait)
	defer stop()
	buf := make([]byte, ReadSize) // shared by all sockets
	var events [pollBatch]unix.EpollEvent
	for ctx.Err() == nil {
		ready, err := p.wait(events[:])
		switch {
		case err == nil || errors.Is(err, unix.EINTR): // read the sockets that are ready, if any
		case errors.Is(err, os.ErrDeadlineExceeded): // idle, or ctx has ended
			_ = p.file.SetReadDeadline(time.Now().Add(pollIdle))
		case errors.Is(err, os.ErrClosed):
			return nil
		default:
			return fmt.Errorf("wait for sockets: %w", err)
		}
		for _, e := range ready {
			p.mu.Lock()
			s := p.socks[e.Fd]
			p.mu.Unlock()
			if s != nil {
				s.readOnce(buf)
			}
		}
	}
	return nil
}

// wait blocks until a socket has a message or the read deadline passes. It returns the part of events that it filled.
func (p *Poller) wait(events []unix.EpollEvent) ([]unix.EpollEvent, error) {
	var n int
	var epollErr error
	waitErr := p.raw.Read(func(fd uintptr) bool {
		at := time.Since(p.began)
		n, epollErr = unix.EpollWait(int(fd), events, 0)
		if n == 0 {
			p.drained.Store(int64(at))
		}
		return n != 0 // n is -1 after an error, which also ends the wait
	})
	return events[:max(n, 0)], errors.Join(waitErr, epollErr)
}

// Close ends Run. It does not close the sockets.
func (p *Poller) Close() error { return p.file.Close() }

// arm adds the socket to the epoll set or removes it, depending on op. A socket is paused by removing it, because epoll
// would keep reporting its errors even with an empty event mask.
func (s *Polled) arm(op int) error {
	var err error
	controlErr := s.poller.raw.Control(func(set uintptr) {
		err = s.Listener.Control(func(fd int) error {
			return unix.EpollCtl(int(set), op, fd, &unix.EpollEvent{Events: unix.EPOLLIN, Fd: s.number})
		})
	})
	return errors.Join(err, controlErr)
}

// readOnce reads once, and pauses the socket if it has exceeded its rate limit.
func (s *Polled) readOnce(buf []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.removed || s.paused != nil {
		return
	}
	b, err := s.Listener.Poll(buf)
	cost := 1
	more := true
	if err != unix.EAGAIN {
		cost, more = s.handle(b, err)
	}
	if !more {
		s.leaveLocked()
		return
	}
	now := time.Now()
	refill := now.Sub(s.refilled).Seconds() * s.poller.rate
	s.budget = min(s.budget+refill, s.poller.burst) - float64(max(cost, 1))
	s.refilled = now
	if s.budget <= 0 {
		s.pauseLocked()
	}
}

// pauseLocked stops reading the socket for pauseTime. It does nothing if the socket cannot be unregistered.
func (s *Polled) pauseLocked() {
	if err := s.arm(unix.EPOLL_CTL_DEL); err != nil {
		return
	}
	s.paused = time.AfterFunc(pauseTime, s.resume)
	if s.pauses != nil {
		s.pauses.Add(1)
	}
}

// resume continues to read a paused socket.
func (s *Polled) resume() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.paused = nil
	if s.removed {
		return
	}
	if err := s.arm(unix.EPOLL_CTL_ADD); err != nil && !errors.Is(err, os.ErrClosed) {
		s.paused = time.AfterFunc(pauseTime, s.resume) // the kernel lacks resources; retry later
	}
}

// Leave removes the socket from the poller and reports whether it was registered. After Leave returns, the socket's
// [Take] function is no longer called.
func (s *Polled) Leave() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.leaveLocked()
}

func (s *Polled) leaveLocked() bool {
	if s.removed {
		return false
	}
	s.removed = true
	s.poller.mu.Lock()
	delete(s.poller.socks, s.number)
	s.poller.mu.Unlock()
	if s.paused != nil {
		s.paused.Stop()
	} else {
		_ = s.arm(unix.EPOLL_CTL_DEL) // a closed socket is already removed
	}
	return true
}
