package flowlog

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nflog"
)

const (
	// readersRate is how many messages a second of one log are read for long: what one workload may
	// cost. The sets that fold repeats let an honest ruleset write no more than about that
	// (2 × SeenSize a minute and family); root in the container may write more, by rules of its own.
	readersRate = 5000
	// readersBurst is how many come through at once: a start, a scan that is to be recognized.
	readersBurst = 25000
	// readersLast bounds the reads of what waits in a log that is let go.
	readersLast = 128
)

// Readers reads the flow logs of many namespaces with one goroutine, in turns. A workload costs no
// goroutine, thread or buffer of ours, only its socket. A container that floods gets its share and no
// more: the others' messages wait for one read of its log at most. A Watcher has a goroutine of its
// own, so that what drifts is told at once, whatever is logged.
type Readers struct {
	poll   *netlink.Poller
	buffer *decodeBuffer // Run's

	mu      sync.Mutex
	members map[*Reader]*member
	closed  bool
}

// member is a log with who hears of it.
type member struct {
	*netlink.Polled
	reader *Reader
	f      func(flow.Record)
	ended  func(error)
}

// NewReaders makes an empty one. Run reads.
func NewReaders() (*Readers, error) {
	poll, err := netlink.NewPoller(readersRate, readersBurst)
	if err != nil {
		return nil, fmt.Errorf("flow logs: %w", err)
	}
	return &Readers{poll: poll, buffer: &decodeBuffer{}, members: map[*Reader]*member{}}, nil
}

// Add has f called for every record of r from now on, by Run's goroutine, and ended once if its socket
// fails. r must not be read by its own Run. f must not block for long: while it does, all logs wait.
func (p *Readers) Add(r *Reader, f func(flow.Record), ended func(error)) (err error) {
	m := &member{reader: r, f: f, ended: ended}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return fmt.Errorf("flow logs: %w", os.ErrClosed)
	}
	m.Polled, err = p.poll.Add(r.sock, &r.held, func(b []byte, err error) (int, bool) { return p.take(m, b, err) })
	if err != nil {
		return fmt.Errorf("flow logs: %w", err)
	}
	p.members[r] = m
	return nil
}

// take hands on what one read gave.
func (p *Readers) take(m *member, b []byte, err error) (messages int, on bool) {
	if messages, err = p.read(m, p.buffer, b, err); err == nil {
		return messages, true
	}
	if p.forget(m.reader) != nil {
		m.ended(fmt.Errorf("flow log of %s: read: %w", netns.Name(m.reader.cfg.Namespace), err))
	}
	return 0, false
}

func (p *Readers) read(m *member, buffer *decodeBuffer, b []byte, err error) (messages int, _ error) {
	if errors.Is(err, unix.ENOBUFS) {
		m.reader.overruns.Add(1) // how many went is told by the next sequence number
		return 0, nil
	}
	if err != nil || len(b) == 0 {
		return 0, err
	}
	buffer.lag = p.poll.Lag()
	return m.reader.batch(buffer, b, time.Now(), func(r flow.Record, _ int) { m.f(r) }), nil
}

// Remove takes a log out, having read what waits in it. When it returns, f is not called any more.
// The reader is the caller's to close.
func (p *Readers) Remove(r *Reader) {
	m := p.forget(r)
	if m == nil {
		return
	}
	m.Leave()
	_ = r.sock.Send(nflog.Release(r.cfg.Group)) // where it fails the rest is gone, as by closing
	buffer, buf := &decodeBuffer{}, make([]byte, netlink.ReadSize)
	for range readersLast {
		b, err := r.sock.Poll(buf)
		if _, err = p.read(m, buffer, b, err); err != nil {
			return
		}
	}
}

func (p *Readers) forget(r *Reader) *member {
	p.mu.Lock()
	defer p.mu.Unlock()
	m := p.members[r]
	delete(p.members, r)
	return m
}

// Run reads until the context ends or Close is called, and then returns nil.
func (p *Readers) Run(ctx context.Context) error {
	if err := p.poll.Run(ctx); err != nil {
		return fmt.Errorf("flow logs: %w", err)
	}
	return nil
}

// Close ends Run. It closes no reader.
func (p *Readers) Close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil
	}
	p.closed = true
	return p.poll.Close()
}
