package live

import (
	"context"
	"math/rand/v2"
	"time"

	"k8s.io/utils/clock"
)

// retrySpread is the period over which nodes spread their retries once the API server is reachable
// again. A restarted server may refuse the first requests, because it has not loaded its RBAC roles
// yet.
const retrySpread = 10 * time.Second

// spreadPerObject is the maximum delay that spreadList adds for each object in a list.
const spreadPerObject = 200 * time.Microsecond

// spreadList waits for a random time, less than retrySpread, before a list of the given size is
// repeated. A restarted API server expires the watches of all nodes together, and without this
// delay they would all list within a second.
func spreadList(ctx context.Context, size int) error {
	longest := min(time.Duration(size)*spreadPerObject, retrySpread-1)
	select {
	case <-time.After(rand.N(longest + 1)):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// fastBackoffClock is a clock that shortens the backoff of a reflector to a third. The default
// backoff grows to between 30 and 60 seconds, which is too long for a policy to wait after a
// permission was granted. The backoff is shorter still when the server has just become reachable.
type fastBackoffClock struct {
	clock.RealClock
	source *Source
}

// NewTimer implements clock.Clock. Without a resync period, a reflector uses it only for its backoff.
func (c fastBackoffClock) NewTimer(d time.Duration) clock.Timer {
	t := &retryTimer{source: c.source, c: make(chan time.Time, 1)}
	t.Timer = time.AfterFunc(c.source.shortenBackoff(d), func() {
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

// retryTimer is the backoff timer of one reflector, which resets it for every wait.
type retryTimer struct {
	*time.Timer
	source *Source
	c      chan time.Time
}

func (t *retryTimer) C() <-chan time.Time { return t.c }

func (t *retryTimer) Reset(d time.Duration) bool {
	active := t.Timer.Stop()
	select {
	case <-t.c: // discard a tick of the previous wait
	default:
	}
	t.Timer.Reset(t.source.shortenBackoff(d)) // reset the timer last, because it may fire immediately
	return active
}

// shortenBackoff returns how long to wait instead of the reflector's backoff d.
func (s *Source) shortenBackoff(d time.Duration) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	d /= 3
	recentlyReached := s.reached && time.Since(s.since) < 3*retrySpread
	if recentlyReached {
		d = min(d, rand.N(retrySpread))
	}
	return d
}

// retryLocked makes all waiting reflectors retry within retrySpread.
func (s *Source) retryLocked() {
	for _, t := range s.retries {
		t.Timer.Reset(rand.N(retrySpread))
	}
}
