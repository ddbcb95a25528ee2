// Package feed streams items to API clients and keeps the most recent ones.
package feed

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
)

// Followers is a set of subscribers.
type Followers[T any] struct {
	mu          sync.Mutex
	subscribers map[*func(T) error]struct{}
}

// Notify passes an item to all subscribers.
func (f *Followers[T]) Notify(item T) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.notifyLocked(item)
}

// notifyLocked passes an item to all subscribers. They must not block; a slow one loses its stream (see
// server.Backend).
func (f *Followers[T]) notifyLocked(item T) {
	for send := range f.subscribers {
		_ = (*send)(item) // after an error the subscriber's context ends, and Follow removes it
	}
}

// Follow sends the past items and then every new item that passes the filter, without a gap, until ctx ends.
func (f *Followers[T]) Follow(ctx context.Context, past func() []T, keep func(T) bool, send func(T) error) error {
	filtered := func(item T) error {
		if !keep(item) {
			return nil
		}
		return send(item)
	}
	f.mu.Lock()
	var err error
	for _, item := range past() {
		if err = send(item); err != nil {
			break
		}
	}
	if f.subscribers == nil {
		f.subscribers = map[*func(T) error]struct{}{}
	}
	f.subscribers[&filtered] = struct{}{}
	f.mu.Unlock()
	if err == nil {
		<-ctx.Done()
	}
	f.mu.Lock()
	delete(f.subscribers, &filtered)
	f.mu.Unlock()
	return err
}

// feedKeep is the number of retained items.
const feedKeep = 4096

// Feed retains the newest items and streams new ones to subscribers.
type Feed[T any] struct {
	Followers[T]
	ring []T
	next int // where the next item goes once the ring is full
	end  Cursor
}

// Cursor is a position in a Feed.
type Cursor struct {
	Feed  uint64 // distinguishes the feeds of successive processes
	Count uint64 // the number of items before the position
}

// Add remembers the item and passes it on.
func (f *Feed[T]) Add(item T) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.end.Count++
	if f.end.Feed == 0 {
		f.end.Feed = rand.Uint64() | 1 // never 0
	}
	if len(f.ring) < feedKeep {
		f.ring = append(f.ring, item)
	} else {
		f.ring[f.next] = item
		f.next = (f.next + 1) % feedKeep
	}
	f.notifyLocked(item)
}

// Last returns the newest limit items that pass the filter, oldest first; 0 gives all. If after is not nil, it returns
// only the items that were added since the call that returned that cursor.
func (f *Feed[T]) Last(limit int, after *Cursor, keep func(T) bool) ([]T, Cursor) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.lastLocked(limit, after, keep), f.end
}

func (f *Feed[T]) lastLocked(limit int, after *Cursor, keep func(T) bool) []T {
	skip := 0
	if after != nil && after.Feed == f.end.Feed {
		if added := f.end.Count - after.Count; added < uint64(len(f.ring)) {
			skip = len(f.ring) - int(added)
		}
	}

	out := []T{}
	for i := skip; i < len(f.ring); i++ {
		if item := f.ring[(f.next+i)%len(f.ring)]; keep(item) {
			out = append(out, item)
		}
	}
	if limit > 0 && len(out) > limit {
		out = out[len(out)-limit:]
	}
	return out
}

// Each sends the newest limit items that pass the filter, and then each new one until ctx ends.
func (f *Feed[T]) Each(ctx context.Context, limit int, keep func(T) bool, send func(T) error) error {
	if limit <= 0 {
		return f.Follow(ctx, func() []T { return nil }, keep, send)
	}
	past, end := f.Last(limit, nil, keep)
	if err := SendPaced(ctx, past, send); err != nil {
		return err
	}
	return f.Follow(ctx, func() []T { return f.lastLocked(0, &end, keep) }, keep, send)
}

// SendPaced sends items with pauses, in which the queue of a stream can drain.
func SendPaced[T any](ctx context.Context, items []T, send func(T) error) error {
	const burst, pause = 256, 20 * time.Millisecond
	for i, item := range items {
		if err := send(item); err != nil {
			return err
		}
		if i%burst == burst-1 {
			routine.Sleep(ctx, pause)
		}
	}
	return nil
}
