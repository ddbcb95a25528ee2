// Package routine runs the goroutines of a component until its context ends.
package routine

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/bulkhead-firewall/bulkhead/internal/aligned"
)

// Group runs the functions concurrently and waits for all of them. The first error cancels the others.
func Group(ctx context.Context, funcs ...func(context.Context) error) error {
	group, ctx := errgroup.WithContext(ctx)
	for _, f := range funcs {
		group.Go(func() error { return f(ctx) })
	}
	return group.Wait()
}

// All runs functions that cannot fail concurrently and waits for all of them.
func All(ctx context.Context, funcs ...func(context.Context)) {
	var all sync.WaitGroup
	for _, f := range funcs {
		all.Go(func() { f(ctx) })
	}
	all.Wait()
}

// RetryEvery is the delay before a failed operation is repeated.
const RetryEvery = 2 * time.Second

// Every calls do at each interval until ctx ends.
func Every(ctx context.Context, interval time.Duration, do func()) error {
	for Wait(ctx, aligned.Tick(interval)) {
		do()
	}
	return nil
}

// Wake signals a channel of size 1 without blocking.
func Wake(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Wait receives from a channel. It returns false if ctx ends first.
func Wait[T any](ctx context.Context, c <-chan T) bool {
	select {
	case <-ctx.Done():
		return false
	case <-c:
		return true
	}
}

// Sleep waits for a duration. It returns false if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) bool { return Wait(ctx, time.After(d)) }
