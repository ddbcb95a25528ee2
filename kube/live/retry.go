package live

import (
	"context"
	"math/rand/v2"
	"time"

	"k8s.io/utils/clock"
)

// backSoon is how long after an API server has come back all that it refused is tried again within: it answers before
// it knows its own roles. It is also the time over which the nodes of a cluster spread.
const backSoon = 10 * time.Second

// spreadPerObject is how much each object of a list widens the period over which nodes repeat that list.
const spreadPerObject = 200 * time.Microsecond

// spreadList waits a random time, less than backSoon, before a list of the given size is repeated. A restarted API
// server expires the watches of all nodes at once, and the reflector alone would have them all list within a second.
func spreadList(ctx context.Context, size int) error {
	select {
	case <-time.After(rand.N(1 + min(time.Duration(size)*spreadPerObject, backSoon-1))):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// sooner is a clock by which a reflector waits a third as long before it tries again. Of itself it ends at 30 to 60
// seconds; so long no new policy should wait for a right that was given. When the server is back nobody waits that long.
type sooner struct {
	clock.RealClock
	source *Source
}

// NewTimer is called by client-go for these waits alone: there is no resync.
func (c sooner) NewTimer(d time.Duration) clock.Timer {
	t := &retryTimer{source: c.source, c: make(chan time.Time, 1)}
	t.Timer = time.AfterFunc(c.source.wait(d), func() {
		select {
		case t.c <- time.Now():
		default:
		}
	})
	c.source.mu.Lock()
	c.source.retries = append(c.source.retries, t)
	c.source.mu.Unlock()
	return t
}

// retryTimer is the one that a reflector has; it sets it anew for every wait.
type retryTimer struct {
	*time.Timer
	source *Source
	c      chan time.Time
}

func (t *retryTimer) C() <-chan time.Time { return t.c }

func (t *retryTimer) Reset(d time.Duration) bool {
	active := t.Timer.Stop()
	select {
	case <-t.c: // of a wait that is over
	default:
	}
	t.Timer.Reset(t.source.wait(d)) // last: it may end at once
	return active
}

// wait is how long a reflector waits that would wait for d.
func (s *Source) wait(d time.Duration) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if d /= 3; s.reached && time.Since(s.since) < 3*backSoon {
		d = min(d, rand.N(backSoon))
	}
	return d
}

// retryLocked has all that wait try again soon.
func (s *Source) retryLocked() {
	for _, t := range s.retries {
		t.Timer.Reset(rand.N(backSoon))
	}
}
