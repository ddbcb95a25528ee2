package cni

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// A call that has taken probeAfter is joined by a trivial one. If that gets no response within probeTimeout, the daemon
// is frozen, and not only busy.
const (
	probeAfter   = time.Second
	probeTimeout = 3 * time.Second
)

var errFrozen = errors.New("bulkheadd does not respond")

// whileResponsive returns a context that ends after the timeout, or when the daemon turns out to be frozen. It is for the
// calls without which a container may start or end.
func whileResponsive(c *Config) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(context.Background(), c.Timeout)
	ctx, giveUp := context.WithCancelCause(ctx)
	var prober sync.WaitGroup
	prober.Go(func() {
		select {
		case <-ctx.Done():
			return
		case <-time.After(probeAfter):
		}
		probe, end := context.WithTimeout(ctx, probeTimeout)
		defer end()
		if errors.Is(call(probe, c, api.CNIRequest{Command: "STATUS"}), context.DeadlineExceeded) {
			giveUp(errFrozen)
		}
	})
	return ctx, func() {
		giveUp(nil)
		cancel()
		prober.Wait()
	}
}

// callOptional is like callWithTimeout for such a call.
func callOptional(c *Config, req api.CNIRequest) error {
	c, _ = c.effective()
	ctx, cancel := whileResponsive(c)
	defer cancel()
	return call(ctx, c, req)
}
