package dnsgate

import (
	"context"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
)

// followUpDelay is the time from a response to the reset of the watchdog. Responses that bypassed the queue are learned
// at the same time. The delay is short enough that their addresses are allowed before TCP retransmits a dropped SYN.
const followUpDelay = 400 * time.Millisecond

// startFollowUp starts a goroutine that, after each call of progress, resets the watchdog and learns the responses that
// bypassed the queue.
func (a *Answers) startFollowUp(ctx context.Context, learn func(flow.Answer) error) (progress, stop func()) {
	if a.cfg.ResetWatchdog == nil || a.cfg.LogOnly {
		return func() {}, func() {}
	}
	due := make(chan struct{}, 1)
	progress = func() {
		select {
		case due <- struct{}{}:
		default: // a follow-up is already due
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for { // the first iteration resets a watchdog that expired while there was no reader
			if err := a.cfg.ResetWatchdog(); err != nil {
				progress() // try again after the delay
			}
			if !a.cfg.Closed {
				a.learnBypassed(learn)
			}
			select {
			case <-ctx.Done():
				return
			case <-due:
			}
			select {
			case <-ctx.Done():
				return
			case <-time.After(followUpDelay):
			}
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	return progress, stop
}

// learnBypassed learns the answers that were logged and that the queue has not delivered.
func (a *Answers) learnBypassed(learn func(flow.Answer) error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.embedded != nil {
		a.learnLogged(a.embedded.poll(), learn)
	}
	g := a.guards
	if g == nil {
		return
	}
	g.drain()
	var messages [][]byte
	for i := range g.dgrams {
		// Keep the datagram in the list, because it may still be waiting in the queue.
		d := &g.dgrams[i]
		if d.checked {
			continue
		}
		d.checked = true
		d.learned = a.cfg.Queried(d.from)
		if d.learned {
			messages = append(messages, d.payload)
		}
	}
	for _, list := range g.waiting {
		messages = append(messages, list...)
	}
	clear(g.waiting)
	a.learnLogged(messages, learn)
}
