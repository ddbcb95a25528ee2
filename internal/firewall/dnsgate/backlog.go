package dnsgate

import (
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
)

// backlog measures for how long the queue has had waiting responses without a break.
type backlog struct {
	since atomic.Pointer[time.Time] // nil while the queue is empty
}

// begin is called before a response is processed.
func (b *backlog) begin() {
	if b.since.Load() == nil {
		now := time.Now()
		b.since.Store(&now)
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
		b.since.Store(nil)
	}
}

// Backlog returns how long ago the reader last emptied the queue, or zero if that is empty. It never waits.
func Backlog(a *Answers) time.Duration {
	if since := a.backlog.since.Load(); since != nil {
		return time.Since(*since)
	}
	return 0
}
