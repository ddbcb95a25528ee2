package live

import (
	"context"
	"math"
	"math/rand/v2"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/clock"
)

// retrySpread is the period over which nodes spread their retries once the API server is reachable
// again. A restarted server may refuse the first requests, because it has not loaded its RBAC roles
// yet.
const retrySpread = 10 * time.Second

// spreadPerObject is the maximum delay that spreadList adds for each object in a list.
const spreadPerObject = 200 * time.Microsecond

const (
	// spreadNodes is the number of nodes from which the period of spreadList grows with them, up to maxSpread.
	spreadNodes = 100
	maxSpread   = 5 * time.Minute
)

// listPacer is a [Store] that knows how long a list of pods can wait.
type listPacer interface {
	NodeCount() int
	// AwaitsPod reports whether a pod of this node is starting, and waits for its object.
	AwaitsPod() bool
}

// spreadList waits for a random time before a list of the given size is repeated. A restarted API server expires the
// watches of all nodes together, and without this delay they would all list within a second. pacer may be nil.
func spreadList(ctx context.Context, size int, pacer listPacer) error {
	longest := min(time.Duration(size)*spreadPerObject, retrySpread-1)
	if pacer != nil {
		longest = min(longest*time.Duration(max(pacer.NodeCount(), spreadNodes))/spreadNodes, maxSpread)
	}
	due := time.After(rand.N(longest + 1))
	for pacer == nil || !pacer.AwaitsPod() {
		select {
		case <-due:
			return nil
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// relistBackoff has the values of a reflector's default backoff, which starts again after relistReset without a failure.
var relistBackoff = wait.Backoff{Duration: 800 * time.Millisecond, Cap: 30 * time.Second, Steps: math.MaxInt32, Factor: 2, Jitter: 1}

const relistReset = 2 * time.Minute

// runReflector replaces [cache.Reflector.RunWithContext], which does not wait by the reflector's clock.
func runReflector(ctx context.Context, r *cache.Reflector, c *fastBackoffClock) {
	delay := relistBackoff.DelayWithReset(c, relistReset)
	for ctx.Err() == nil {
		if err := r.ListAndWatchWithContext(ctx); err != nil {
			cache.DefaultWatchErrorHandler(ctx, r, err)
		}
		select {
		case <-c.After(delay()):
		case <-ctx.Done():
		}
	}
}

// fastBackoffClock is a clock that shortens the backoff of one reflector to a third. The default
// backoff grows to between 30 and 60 seconds, which is too long for a policy to wait after a
// permission was granted. The backoff is shorter still when the server has just become reachable.
type fastBackoffClock struct {
	clock.RealClock
	source *Source
	timer  *time.Timer // nil before the first wait
}

// After implements clock.Clock. A reflector uses it only for its backoff, so for one wait at a time.
func (c *fastBackoffClock) After(d time.Duration) <-chan time.Time {
	d = c.source.shortenBackoff(d)
	c.source.mu.Lock()
	defer c.source.mu.Unlock()
	if c.timer == nil {
		c.timer = time.NewTimer(d)
		c.source.retries = append(c.source.retries, c.timer)
	} else {
		c.timer.Reset(d) // this discards a tick of the previous wait
	}
	return c.timer.C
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
		t.Reset(rand.N(retrySpread))
	}
}
