package dnsgate

import (
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
)

// backlog measures for how long the queue has had waiting responses without a break.
type backlog struct {
	since atomic.Pointer[time.Time] // nil while the queue is empty

	mu    sync.Mutex
	timer *time.Timer // nil before the first response
}

// begin is called before a response is processed. Until the backlog ends, overdue is called every [ruleset.MaxAnswerWait].
func (b *backlog) begin(overdue func()) {
	if b.since.Load() != nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	b.since.Store(&now)
	b.timer = time.AfterFunc(ruleset.MaxAnswerWait, func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.since.Load() == &now {
			overdue()
			b.timer.Reset(ruleset.MaxAnswerWait)
		}
	})
}

// clear ends the backlog.
func (b *backlog) clear() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.since.Swap(nil) != nil {
		b.timer.Stop()
	}
}

// end is called after a response was released.
func (b *backlog) end(queue *netlink.Listener) {
	ready := 0
	_ = queue.Control(func(fd int) (err error) { // no response waits for a closed socket
		ready, err = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
		return err
	})
	if ready <= 0 {
		b.clear()
	}
}

// Backlog returns how long ago the reader last emptied the queue, or zero if that is empty. It never waits.
func Backlog(a *Answers) time.Duration {
	if since := a.backlog.since.Load(); since != nil {
		return time.Since(*since)
	}
	return 0
}
