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

// run delivers queued alerts until stop is closed. It then delivers the rest of the queue, unless the receiver is failing.
// Canceling ctx aborts those last deliveries.
func (s *sender) run(ctx context.Context, stop <-chan struct{}) {
	defer s.Close()
	refresh := time.NewTicker(refreshEvery)
	defer refresh.Stop()
	retry := sinkRetry
	for {
		more, err := s.deliver(ctx)
		s.recordResult(err)
		// A channel that is nil does not end the wait below.
		var wait <-chan time.Time
		pending := s.pending
		again := s.again
		tick := refresh.C
		switch pause := requestedPause(err); {
		case pause > 0:
			wait = time.After(pause + rand.N(sinkRetry))
			pending = nil
			again = nil
			tick = nil
		case err != nil:
			wait = time.After(retry - rand.N(retry/4)) // so that nodes do not retry in step
			retry = min(2*retry, sinkRetryMax)
			if !mayDependOnAlert(err) {
				pending = nil // a new alert would fail too
			}
		case more:
			retry = sinkRetry
			continue
		}
		select {
		case <-pending:
		case <-wait:
		case <-again:
			s.refresh(ctx)
		case <-tick:
			s.refresh(ctx)
		case <-stop:
			if err == nil {
				s.drain(ctx)
			}
			return
		}
	}
}

// drain delivers the alerts that are still queued.
func (s *sender) drain(ctx context.Context) {
	for {
		if more, err := s.deliver(ctx); err != nil || !more {
			return
		}
	}
}

// requestedPause returns how long the receiver wants no requests.
func requestedPause(err error) time.Duration {
	if status, ok := errors.AsType[*sink.StatusError](err); ok {
		return status.RetryAfter
	}
	return 0
}

// deliver sends the oldest queued alert, and reports whether there was one.
func (s *sender) deliver(ctx context.Context) (found bool, err error) {
	n, err := s.sendNext(ctx, 0)
	if n == 0 {
		return false, nil
	}
	if mayDependOnAlert(err) {
		err = s.overtake(ctx, n, err)
	}
	if err != nil {
		return true, err
	}
	s.overtaking.forget(n)
	if err := s.d.queue.Done(s.key, n); err != nil {
		s.d.log.Error("a restart sends an alert again", "sink", s.name, "err", err)
	}
	return true, nil
}

// sendNext sends the oldest queued alert whose number is greater than after. It returns the number of that alert, or 0 if
// there is none. It returns an error only if the alert must be sent again.
func (s *sender) sendNext(ctx context.Context, after uint64) (uint64, error) {
	n, a, err := s.d.queue.Next(s.key, after)
	switch {
	case n == 0 || s.overtaking.done[n]: // there is none, or it was sent out of order
	case err != nil:
		s.lose(err)
	case a.Severity.AtLeast(s.cfg.Severity):
		return n, s.send(ctx, n, a)
	}
	return n, nil
}

// send delivers the alert that has number n in the queue. It returns an error only if the alert must be sent again.
func (s *sender) send(ctx context.Context, n uint64, a *alert.Alert) error {
	id := fmt.Sprintf("%s-%d-%x", s.d.cfg.Node, n, a.Time.UnixMilli())
	f := finding{a.ID, a.Kind}
	err := s.Deliver(ctx, &sink.Message{ID: id, Version: version.Release(), Alert: *a, Update: s.sent[f]})
	if errors.Is(err, sink.ErrRejected) {
		s.lose(fmt.Errorf("alert %s: %w", a.ID, err))
		return nil
	}
	if err != nil {
		return err
	}
	s.delivered.Add(1)
	if len(s.sent) >= maxSent {
		clear(s.sent)
	}
	s.sent[f] = true
	return nil
}

// lose counts an alert that the sink will never receive.
func (s *sender) lose(err error) {
	s.rejected.Add(1)
	s.d.log.Error("alert lost", "sink", s.name, "err", err)
}

// refresh resends this node's current alerts if the sink needs it.
func (s *sender) refresh(ctx context.Context) {
	r, wants := s.Sink.(sink.Refresher)
	if !wants {
		return
	}
	var list []alert.Alert
	for _, a := range s.d.hooks.Alerts() {
		responsible := a.Node == s.d.cfg.Node || s.sent[finding{a.ID, a.Kind}]
		if responsible && a.Severity.AtLeast(s.cfg.Severity) {
			list = append(list, a)
		}
	}
	err := r.Refresh(ctx, s.d.hooks.CheckDenials(list))
	if err == nil {
		s.refreshErr.Store(nil)
		return
	}
	previous := s.refreshErr.Swap(&err)
	if previous == nil { // log only the first of consecutive failures
		s.d.log.Warn("alerts not refreshed", "sink", s.name, "err", err)
	}
}

// recordResult records and logs when the receiver starts or stops failing.
func (s *sender) recordResult(err error) {
	previous := s.failure.Load()
	switch {
	case err == nil && previous != nil:
		s.failure.Store(nil)
		s.d.log.Info("alerts are delivered again", "sink", s.name)
	case err != nil && previous == nil:
		s.failure.Store(&failure{s.d.now(), err})
		s.d.log.Warn("alerts wait on disk", "sink", s.name, "err", err)
	case err != nil:
		s.failure.Store(&failure{previous.since, err})
	}
}
