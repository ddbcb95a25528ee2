package alert

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Held is an alert that Judge delayed.
//
// Deprecated: Judge returns alerts immediately, and Folder delays them.
type Held struct {
	Alert Alert
	From  policy.Direction
}

// Due returns nil.
//
// Deprecated: Judge returns alerts immediately.
func (j *Judge) Due() []Held { return nil }

// Flush returns nil.
//
// Deprecated: Judge returns alerts immediately.
func (j *Judge) Flush() []Held { return nil }

// Ring keeps the latest alerts in memory and passes new ones to subscribers. An update replaces the alert that it
// updates, and subscribers receive both. A slow subscriber misses alerts, which are counted, and never blocks the
// others.
//
// Deprecated: the daemon keeps its alerts in a [Folder].
type Ring struct {
	mu   sync.Mutex
	max  int
	buf  []Alert // grows up to max
	next int     // index of the next slot to write
	subs map[*Subscription]struct{}
}

// NewRing returns a ring that keeps the last n alerts.
func NewRing(n int) *Ring {
	return &Ring{max: max(n, 1), subs: make(map[*Subscription]struct{})}
}

// Send implements [Sink]. It never fails or blocks.
func (r *Ring) Send(a Alert) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.keepLocked(a)
	for s := range r.subs {
		select {
		case s.c <- a:
		default:
			s.missed.Add(1)
		}
	}
	return nil
}

func (r *Ring) keepLocked(a Alert) {
	for i := 1; i <= len(r.buf); i++ {
		if old := r.newestLocked(i); updates(&a, old) {
			*old = a
			return
		}
	}
	if len(r.buf) < r.max {
		r.buf = append(r.buf, a)
		r.next = len(r.buf) % r.max
		return
	}
	r.buf[r.next] = a
	r.next = (r.next + 1) % r.max
}

// newestLocked returns the nth newest alert, counting from 1.
func (r *Ring) newestLocked(n int) *Alert { return &r.buf[(r.next-n+len(r.buf))%len(r.buf)] }

// updates reports whether a is the same alert as old, with a higher count.
func updates(a, old *Alert) bool {
	if a.Kind != old.Kind || !a.First.Equal(old.First) || a.Count <= old.Count {
		return false
	}
	return keyOf(a) == keyOf(old) && a.Server == old.Server && a.Port == old.Port
}

// Last returns the last n alerts for which want returns true, oldest first. If n ≤ 0, there is no
// limit. A nil want matches all alerts.
func (r *Ring) Last(n int, want func(*Alert) bool) []Alert {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.lastLocked(n, want)
}

func (r *Ring) lastLocked(n int, want func(*Alert) bool) []Alert {
	var out []Alert
	for i := 1; i <= len(r.buf) && (n <= 0 || len(out) < n); i++ {
		a := r.newestLocked(i)
		if want == nil || want(a) {
			out = append(out, *a)
		}
	}
	slices.Reverse(out)
	return out
}

// Subscription receives the new alerts of a Ring.
type Subscription struct {
	ring   *Ring
	c      chan Alert
	missed atomic.Uint64
}

// Follow returns the last n alerts (none if n ≤ 0) and a subscription to later ones, which buffers
// up to queue alerts. The caller must close the subscription.
func (r *Ring) Follow(n, queue int) ([]Alert, *Subscription) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := &Subscription{ring: r, c: make(chan Alert, max(queue, 1))}
	r.subs[s] = struct{}{}
	if n <= 0 {
		return nil, s
	}
	return r.lastLocked(n, nil), s
}

// C returns the channel of alerts. It is never closed.
func (s *Subscription) C() <-chan Alert { return s.c }

// Missed returns the number of alerts that were dropped because the buffer was full.
func (s *Subscription) Missed() uint64 { return s.missed.Load() }

// Close ends the subscription.
func (s *Subscription) Close() {
	s.ring.mu.Lock()
	defer s.ring.mu.Unlock()
	delete(s.ring.subs, s)
}
