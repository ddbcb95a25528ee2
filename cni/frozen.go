package cni

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/files/downtime"
)

// How long a daemon may leave a request without any response before it counts as frozen. Docker causes three requests for
// one container, so optional requests wait for a shorter time if the daemon was frozen before.
const (
	frozenAfter      = 4 * time.Second
	stillFrozenAfter = 500 * time.Millisecond
)

var errFrozen = errors.New("bulkheadd does not respond")

// whileResponsive returns a context that ends after the timeout, or when the daemon turns out to be frozen. It is for
// optional requests: a container may start, run or end although they fail. After a quarter of the patience, it also sends
// a STATUS request, which a busy daemon answers and a frozen daemon does not.
func whileResponsive(c *Config, patience time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(context.Background(), c.Timeout)
	ctx, giveUp := context.WithCancelCause(ctx)
	var prober sync.WaitGroup
	prober.Go(func() {
		select {
		case <-ctx.Done():
			return
		case <-time.After(patience / 4):
		}
		probe, end := context.WithTimeout(ctx, patience*3/4)
		defer end()
		err := call(probe, c, api.CNIRequest{Command: "STATUS"})
		if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
			downtime.Files(c.Socket).NoteFrozen()
			giveUp(errFrozen)
		}
	})
	return ctx, func() {
		giveUp(nil)
		cancel()
		prober.Wait()
	}
}

// callOptional is like callWithTimeout for a request whose failure stops no container.
func callOptional(c *Config, req api.CNIRequest) error {
	c, _ = c.effective()
	patience := frozenAfter
	if downtime.Files(c.Socket).WasFrozen() {
		patience = stillFrozenAfter
	}
	ctx, cancel := whileResponsive(c, patience)
	defer cancel()
	return call(ctx, c, req)
}
