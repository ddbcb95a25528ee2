package delivery

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"sync/atomic"

	"github.com/bulkhead-firewall/bulkhead/alert/sink"
)

const (
	// maxAttempts is how often an alert may fail while the receiver accepts others.
	maxAttempts = 5
	// maxFailedProbes limits the additional requests per retry to a receiver that fails on every alert.
	maxFailedProbes = 4
)

// overtaking is the state of a sender whose oldest alert fails in a way that later ones may not.
type overtaking struct {
	head      uint64 // number of the failing alert
	delivered uint64 // sender.delivered when it first failed
	attempts  int    // failures since the receiver accepted another alert
	cursor    uint64 // the last later alert that was tried

	done  map[uint64]bool // later alerts that are finished but still queued; limited by the queue
	count atomic.Uint64   // len(done), for other goroutines
}

// forget drops the state of the alerts up to n.
func (o *overtaking) forget(n uint64) {
	maps.DeleteFunc(o.done, func(k uint64, _ bool) bool { return k <= n })
	o.count.Store(uint64(len(o.done)))
}

// mayDependOnAlert reports whether the content of an alert may have caused an error: the receiver failed on it, or a
// web application firewall blocked it.
func mayDependOnAlert(err error) bool {
	var status *sink.StatusError
	if !errors.As(err, &status) || status.RetryAfter != 0 {
		return false
	}
	return status.Code == http.StatusInternalServerError || status.Code == http.StatusForbidden
}

// overtake handles a failure of the oldest queued alert, which has the number head. From its second failure on, overtake
// sends the later alerts first, so that one bad alert does not block the queue. It gives the alert up and returns nil
// after maxAttempts failures, which count only once the receiver has accepted another alert.
func (s *sender) overtake(ctx context.Context, head uint64, cause error) error {
	o := &s.overtaking
	if o.head != head {
		o.forget(head)
		o.head = head
		o.cursor = head
		o.delivered = s.delivered.Load()
		o.attempts = 0
		return cause // after a single failure, retry before sending anything out of order
	}
	if s.delivered.Load() > o.delivered {
		o.attempts++
		if o.attempts == maxAttempts {
			s.lose(cause)
			return nil
		}
	}
	return s.sendLater(ctx, head, cause)
}

// sendLater sends queued alerts that follow head, continuing where the previous call stopped. It returns cause, the error
// of head, unless a delivery fails for a reason that does not depend on the alert.
func (s *sender) sendLater(ctx context.Context, head uint64, cause error) error {
	o := &s.overtaking
	for failed := 0; failed < maxFailedProbes; {
		n, err := s.sendNext(ctx, o.cursor)
		o.cursor = max(n, head)
		switch {
		case n == 0: // the end of the queue; the next retry starts behind head again
			return cause
		case err == nil:
			o.done[n] = true
			o.count.Store(uint64(len(o.done)))
		case mayDependOnAlert(err):
			failed++
		default:
			return err
		}
	}
	return cause
}

// backlog returns how many alerts wait for the sink, and how many did not fit in the queue.
func (s *sender) backlog() (waiting, lost uint64) {
	waiting, lost = s.d.queue.Backlog(s.key)
	return waiting - min(waiting, s.overtaking.count.Load()), lost
}
