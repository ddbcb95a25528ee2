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
	// readersRate limits the sustained messages per second of one log, and so the cost of one workload. Bulkhead's
	// rules deduplicate with sets and log about this much at most (2 × SeenSize a minute for each family), but root in
	// a container can add rules that log more.
	readersRate = 5000
	// readersBurst accommodates the start of a workload, or a scan that must be detected.
	readersBurst = 25000
	// drainReads limits the reads that drain a log when it is removed.
	drainReads = 128
)

// Readers reads the flow logs of many namespaces in turn on one goroutine, so a workload costs only its socket. A
// container that floods its log delays the others by one read at most. Namespace events are read by another goroutine,
// so that no flood delays the detection of drift.
type Readers struct {
	poll   *netlink.Poller
	buffer *decodeBuffer // used only by Run

	mu      sync.Mutex
	members map[*Reader]*member
	closed  bool
}

// member is a log with its callbacks.
type member struct {
	*netlink.Polled
	reader   *Reader
	onRecord func(flow.Record)
	ended    func(error)
}

// NewReaders returns a Readers without logs.
func NewReaders() (*Readers, error) { return NewReadersAt(readersRate, readersBurst) }

// NewReadersAt is like [NewReaders], with other limits for the messages of one log.
func NewReadersAt(perSecond, burst float64) (*Readers, error) {
	poll, err := netlink.NewPoller(perSecond, burst)
	if err != nil {
		return nil, fmt.Errorf("flow logs: %w", err)
	}
	return &Readers{poll: poll, buffer: &decodeBuffer{}, members: map[*Reader]*member{}}, nil
}

// Add makes Run call f for each record of r, and ended once if its socket fails. The caller must not call r.Run. f must
// not block for long, because all logs wait meanwhile.
func (p *Readers) Add(r *Reader, f func(flow.Record), ended func(error)) (err error) {
	m := &member{reader: r, onRecord: f, ended: ended}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return fmt.Errorf("flow logs: %w", os.ErrClosed)
	}
	m.Polled, err = p.poll.Add(r.sock, &r.held, func(b []byte, err error) (int, bool) { return p.handleRead(m, b, err) })
	if err != nil {
		return fmt.Errorf("flow logs: %w", err)
	}
	p.members[r] = m
	return nil
}

// handleRead processes the result of one read.
func (p *Readers) handleRead(m *member, b []byte, readErr error) (messages int, keepReading bool) {
	messages, err := p.deliver(m, p.buffer, b, readErr)
	if err == nil {
		return messages, true
	}
	wasMember := p.forget(m.reader) != nil
	if wasMember { // no callback may follow Remove
		m.ended(fmt.Errorf("flow log of %s: read: %w", netns.Name(m.reader.cfg.Namespace), err))
	}
	return 0, false
}

// deliver delivers the records in b, or counts the overrun that err reports. It returns any other error.
func (p *Readers) deliver(m *member, buffer *decodeBuffer, b []byte, err error) (messages int, _ error) {
	if errors.Is(err, unix.ENOBUFS) {
		m.reader.overruns.Add(1) // the next sequence number shows how many were lost
		return 0, nil
	}
	if err != nil || len(b) == 0 {
		return 0, err
	}
	buffer.lag = p.poll.Lag()
	return m.reader.batch(buffer, b, time.Now(), func(r flow.Record, _ int) { m.onRecord(r) }), nil
}

// Remove drains a log and stops reading it. Its callbacks are not called after Remove returns. The caller closes the
// reader.
func (p *Readers) Remove(r *Reader) {
	m := p.forget(r)
	if m == nil {
		return
	}
	m.Leave()
	_ = r.sock.Send(nflog.Release(r.cfg.Group)) // if this fails, the last batch is lost
	buffer := &decodeBuffer{}
	buf := make([]byte, netlink.ReadSize)
	for range drainReads {
		b, readErr := r.sock.Poll(buf)
		if _, err := p.deliver(m, buffer, b, readErr); err != nil {
			return // usually EAGAIN: the log is empty
		}
	}
}

// forget removes a log from the members and returns it, or nil if it was already removed.
func (p *Readers) forget(r *Reader) *member {
	p.mu.Lock()
	defer p.mu.Unlock()
	m := p.members[r]
	delete(p.members, r)
	return m
}

// Run reads until ctx ends or Close is called, and then returns nil.
func (p *Readers) Run(ctx context.Context) error {
	if err := p.poll.Run(ctx); err != nil {
		return fmt.Errorf("flow logs: %w", err)
	}
	return nil
}

// Close ends Run. It does not close the readers.
func (p *Readers) Close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil
	}
	p.closed = true
	return p.poll.Close()
}
