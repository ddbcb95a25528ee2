// Package feed streams items to API clients and keeps the most recent ones.
package feed

import (
	"context"
	"sync"
)

// Followers is a set of subscribers.
type Followers[T any] struct {
	mu sync.Mutex
	of map[*func(T) error]struct{}
}

func (f *Followers[T]) Notify(item T) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.notifyLocked(item)
}

// notifyLocked passes an item to all subscribers. They must not block; a slow one loses its stream (see
// server.Backend).
func (f *Followers[T]) notifyLocked(item T) {
	for send := range f.of {
		_ = (*send)(item) // its context ends too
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
	if f.of == nil {
		f.of = map[*func(T) error]struct{}{}
	}
	f.of[&filtered] = struct{}{}
	f.mu.Unlock()
	if err == nil {
		<-ctx.Done()
	}
	f.mu.Lock()
	delete(f.of, &filtered)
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
}

// Add remembers the item and passes it on.
func (f *Feed[T]) Add(item T) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.ring) < feedKeep {
		f.ring = append(f.ring, item)
	} else {
		f.ring[f.next] = item
		f.next = (f.next + 1) % feedKeep
	}
	f.notifyLocked(item)
}

// Last returns the newest limit items that pass the filter, oldest first; 0 gives all.
func (f *Feed[T]) Last(limit int, keep func(T) bool) []T {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.lastLocked(limit, keep)
}

func (f *Feed[T]) lastLocked(limit int, keep func(T) bool) []T {
	out := []T{}
	for _, part := range [][]T{f.ring[f.next:], f.ring[:f.next]} {
		for _, item := range part {
			if keep(item) {
				out = append(out, item)
			}
		}
	}
	if limit > 0 && len(out) > limit {
		out = out[len(out)-limit:]
	}
	return out
}

// Each sends limit past items and then every one as it happens.
func (f *Feed[T]) Each(ctx context.Context, limit int, keep func(T) bool, send func(T) error) error {
	return f.Follow(ctx, func() []T {
		if limit <= 0 {
			return nil
		}
		return f.lastLocked(limit, keep)
	}, keep, send)
}
