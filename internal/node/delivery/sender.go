package delivery

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/alert/sink"
	"github.com/bulkhead-firewall/bulkhead/internal/node/base/version"
)

const (
	// refreshEvery is the interval at which ongoing alerts are resent to sinks that need it.
	refreshEvery = time.Minute
	// sinkRetry and sinkRetryMax are how soon a delivery that failed is tried again: first, and at the latest.
	sinkRetry    = time.Second
	sinkRetryMax = time.Minute
	// lastDeliveries limits the time spent on deliveries during shutdown. The next daemon sends the rest.
	lastDeliveries = 2 * time.Second
)

// sender sends queued alerts to one sink.
type sender struct {
	sink.Sink
	d     *Sinks
	cfg   sink.Config
	name  string        // "webhook", the second one "webhook-2"
	key   string        // in the queue; the URL may be secret
	news  chan struct{} // size 1: there may be more in the queue
	again chan struct{} // size 1: somebody took notice of an alert

	delivered, rejected atomic.Uint64
	failure             atomic.Pointer[failure] // nil: the last delivery worked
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
		news := x.news
		switch {
		case err != nil:
			wait, news = time.After(retry), nil // in order: what is new waits, too
			retry = min(2*retry, sinkRetryMax)
		case more:
			retry = sinkRetry
			continue
		}
		select {
		case <-news:
		case <-wait:
		case <-x.again:
			x.refresh(ctx)
		case <-refresh.C:
			x.refresh(ctx)
		case <-stop:
			if err == nil {
				x.drain(ctx)
			}
			return
		}
	}
}

// drain delivers what came last.
func (x *sender) drain(ctx context.Context) {
	for {
		if more, err := x.deliver(ctx); err != nil || !more {
			return
		}
	}
}

// deliver sends the next alert, and reports whether there was one.
func (x *sender) deliver(ctx context.Context) (bool, error) {
	n, a, err := x.d.queue.Next(x.key)
	switch {
	case n == 0:
		return false, nil
	case err != nil:
		x.rejected.Add(1)
		x.d.log.Error("alert lost", "sink", x.name, "err", err)
	case a.Severity.AtLeast(x.cfg.Severity):
		err := x.Deliver(ctx, &sink.Message{ID: fmt.Sprintf("%s-%d-%x", x.d.cfg.Node, n, a.Time.UnixMilli()), Version: version.Program(), Alert: *a})
		switch {
		case errors.Is(err, sink.ErrRejected):
			x.rejected.Add(1)
			x.d.log.Error("alert not taken", "sink", x.name, "id", a.ID, "err", err)
		case err != nil:
			return true, err
		default:
			x.delivered.Add(1)
		}
	}
	if err := x.d.queue.Done(x.key, n); err != nil {
		x.d.log.Error("a restart sends an alert again", "sink", x.name, "id", a.ID, "err", err)
	}
	return true, nil
}

// refresh resends the current alerts if the sink needs it.
func (x *sender) refresh(ctx context.Context) {
	r, wants := x.Sink.(sink.Refresher)
	if !wants {
		return
	}
	var list []alert.Alert
	for _, a := range x.d.hooks.Alerts() {
		if a.Severity.AtLeast(x.cfg.Severity) {
			list = append(list, a)
		}
	}
	if err := r.Refresh(ctx, list); err != nil {
		x.d.log.Debug("alerts not refreshed", "sink", x.name, "err", err)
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
