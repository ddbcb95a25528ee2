package delivery

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/alert/sink"
	"github.com/bulkhead-firewall/bulkhead/internal/version"
)

const (
	// refreshEvery is the interval at which ongoing alerts are resent to sinks that need it.
	refreshEvery = time.Minute
	// sinkRetry and sinkRetryMax are the first and the longest delay before a failed delivery is retried.
	sinkRetry    = time.Second
	sinkRetryMax = time.Minute
	// lastDeliveries limits the time spent on deliveries during shutdown. The next daemon sends the rest.
	lastDeliveries = 2 * time.Second
	// maxSent limits sender.sent. It exceeds the number of alerts that a node lists.
	maxSent = 16384
)

// sender sends queued alerts to one sink.
type sender struct {
	sink.Sink
	d       *Sinks
	cfg     sink.Config
	name    string        // "webhook", the second one "webhook-2"
	key     string        // identifies the sink in the queue; not the URL, which may be secret
	pending chan struct{} // size 1: there may be more in the queue
	again   chan struct{} // size 1: an alert was acknowledged or muted

	sent       map[finding]bool // delivered since the start
	overtaking overtaking

	refreshErr          atomic.Pointer[error] // nil: the last refresh worked
	delivered, rejected atomic.Uint64
	failure             atomic.Pointer[failure] // nil: the last delivery worked
}

// finding identifies an alert across its updates.
type finding struct {
	id   string
	kind alert.Kind
}

type failure struct {
	since time.Time
	err   error
}

// run delivers until ctx ends, or stop is closed and the queue is empty or the receiver is down.
func (x *sender) run(ctx context.Context, stop <-chan struct{}) {
	defer x.Close()
	refresh := time.NewTicker(refreshEvery)
	defer refresh.Stop()
	retry := sinkRetry
	for {
		more, err := x.deliver(ctx)
		x.recordResult(err)
		var wait <-chan time.Time
		pending := x.pending
		again := x.again
		tick := refresh.C
		switch pause := requestedPause(err); {
		case pause > 0:
			wait = time.After(pause + rand.N(sinkRetry))
			pending = nil
			again = nil
			tick = nil
		case err != nil:
			wait = time.After(retry - rand.N(retry/4)) // so that nodes do not retry in step
			if retry = min(2*retry, sinkRetryMax); !mayDependOnAlert(err) {
				pending = nil
			}
		case more:
			retry = sinkRetry
			continue
		}
		select {
		case <-pending:
		case <-wait:
		case <-again:
			x.refresh(ctx)
		case <-tick:
			x.refresh(ctx)
		case <-stop:
			if err == nil {
				x.drain(ctx)
			}
			return
		}
	}
}

// drain delivers the alerts that are still queued.
func (x *sender) drain(ctx context.Context) {
	for {
		if more, err := x.deliver(ctx); err != nil || !more {
			return
		}
	}
}

// requestedPause returns how long the receiver wants no requests.
func requestedPause(err error) time.Duration {
	var status *sink.StatusError
	if errors.As(err, &status) {
		return status.RetryAfter
	}
	return 0
}

// deliver sends the oldest queued alert, and reports whether there was one.
func (x *sender) deliver(ctx context.Context) (bool, error) {
	n, err := x.sendNext(ctx, 0)
	if n == 0 {
		return false, nil
	}
	if mayDependOnAlert(err) {
		err = x.overtake(ctx, n, err)
	}
	if err != nil {
		return true, err
	}
	x.overtaking.forget(n)
	if err := x.d.queue.Done(x.key, n); err != nil {
		x.d.log.Error("a restart sends an alert again", "sink", x.name, "err", err)
	}
	return true, nil
}

// sendNext sends the first queued alert after a number and returns its number, or 0 if there is none. It returns an
// error only if the alert must be sent again.
func (x *sender) sendNext(ctx context.Context, after uint64) (uint64, error) {
	n, a, err := x.d.queue.Next(x.key, after)
	switch {
	case n == 0 || x.overtaking.done[n]:
	case err != nil:
		x.lose(err)
	case a.Severity.AtLeast(x.cfg.Severity):
		id := fmt.Sprintf("%s-%d-%x", x.d.cfg.Node, n, a.Time.UnixMilli())
		f := finding{a.ID, a.Kind}
		switch err := x.Deliver(ctx, &sink.Message{ID: id, Version: version.Release(), Alert: *a, Update: x.sent[f]}); {
		case errors.Is(err, sink.ErrRejected):
			x.lose(fmt.Errorf("alert %s: %w", a.ID, err))
		case err != nil:
			return n, err
		default:
			x.delivered.Add(1)
			if len(x.sent) >= maxSent {
				clear(x.sent)
			}
			x.sent[f] = true
		}
	}
	return n, nil
}

// lose counts an alert that the sink will never receive.
func (x *sender) lose(err error) {
	x.rejected.Add(1)
	x.d.log.Error("alert lost", "sink", x.name, "err", err)
}

// refresh resends this node's current alerts if the sink needs it.
func (x *sender) refresh(ctx context.Context) {
	r, wants := x.Sink.(sink.Refresher)
	if !wants {
		return
	}
	var list []alert.Alert
	for _, a := range x.d.hooks.Alerts() {
		if a.Severity.AtLeast(x.cfg.Severity) && (a.Node == x.d.cfg.Node || x.sent[finding{a.ID, a.Kind}]) {
			list = append(list, a)
		}
	}
	if err := r.Refresh(ctx, list); err == nil {
		x.refreshErr.Store(nil)
	} else if x.refreshErr.Swap(&err) == nil {
		x.d.log.Warn("alerts not refreshed", "sink", x.name, "err", err)
	}
}

// recordResult records and logs when the receiver starts or stops failing.
func (x *sender) recordResult(err error) {
	was := x.failure.Load()
	switch {
	case err == nil && was != nil:
		x.failure.Store(nil)
		x.d.log.Info("alerts are delivered again", "sink", x.name)
	case err != nil && was == nil:
		x.failure.Store(&failure{x.d.now(), err})
		x.d.log.Warn("alerts wait on disk", "sink", x.name, "err", err)
	case err != nil:
		x.failure.Store(&failure{was.since, err})
	}
}
