package tamper

import (
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// queue holds the events that are not processed yet. An event after a quiet period is due immediately. Events that
// arrive during the pause after a batch are processed together in the next batch.
type queue struct {
	wake func() // called when the events are due

	mu        sync.Mutex
	events    []firewall.Event
	lost      bool      // the queue was full
	planned   bool      // wake has been or will be called, and finish has not
	notBefore time.Time // the end of the pause after the last batch
}

func (q *queue) add(e firewall.Event) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.events) >= queueLimit {
		q.lost = true
		return
	}
	q.events = append(q.events, e)
	q.planLocked()
}

func (q *queue) planLocked() {
	if q.planned || len(q.events) == 0 {
		return
	}
	at := q.notBefore
	first := q.events[0]
	if due := first.Time.Add(linkWait); first.Came && due.After(at) {
		at = due
	}
	q.planned = true
	time.AfterFunc(time.Until(at), q.wake)
}

// take empties the queue. The caller must call finish.
func (q *queue) take(now time.Time) []firewall.Event {
	q.mu.Lock()
	defer q.mu.Unlock()
	events := q.events
	if q.lost {
		events = append(events, firewall.Event{Time: now, Kind: firewall.EventBlind, What: "too many events to report"})
	}
	q.events = nil
	q.lost = false
	return events
}

// finish returns events to the front of the queue and schedules the next batch after a pause.
func (q *queue) finish(deferred []firewall.Event, pause time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.events = append(deferred, q.events...)
	q.planned = false
	q.notBefore = time.Now().Add(pause)
	if len(q.events) > queueLimit {
		q.events = q.events[:queueLimit]
		q.lost = true
	}
	q.planLocked()
}

// processEvents checks and repairs the rules and reports the queued events. An event that a later CNI ADD may
// explain is postponed instead.
func (d *Detector) processEvents() {
	began := time.Now()
	events := d.queue.take(began)
	drift := d.owner.CheckRules(false)
	d.owner.Inspect(0)
	var deferred []firewall.Event
	var lastForeign firewall.Event
	for _, e := range events {
		if e.Came && began.Sub(e.Time) < linkWait {
			deferred = append(deferred, e)
			continue
		}
		at := d.owner.Attachment()
		switch d.triage(at, e, began) {
		case eventExplained: // nothing to report
		case eventAwaitsAdd:
			d.awaitAnnouncement(at, e)
		case eventAwaitsInterfaces:
			deferred = append(deferred, e)
		case eventForeign:
			d.reportForeign(at, e, drift == nil)
			lastForeign = e
		}
	}
	if drift != nil && lastForeign.Kind != firewall.EventNftables { // no event accounts for the difference
		d.alertDrift(began, drift)
	}
	d.queue.finish(deferred, Pause(began))
}

// eventClass tells how an event is handled.
type eventClass uint8

const (
	eventExplained        eventClass = iota // the runtime or the engine caused it
	eventAwaitsAdd                          // an ADD, a DEL or the engine may still explain it
	eventAwaitsInterfaces                   // it is examined again once the known interfaces are up to date
	eventForeign                            // nothing explains it
)

// triage classifies an event. If the container engine may have caused it, triage also starts a query of the engine.
func (d *Detector) triage(at Attachment, e firewall.Event, now time.Time) eventClass {
	byEngine := at.mayBeEngine(e)
	if byEngine {
		d.owner.QueryEngine() // even if an earlier change by the engine explains this one
	}
	switch {
	case byEngine && e.Kind == firewall.EventNftables && d.owner.EngineWasStarting(e.Time):
		return eventExplained // Docker renews the rules of its resolver in containers that outlived it
	case at.explains(e):
		return eventExplained
	case byEngine || at.mayPrecedeAdd(e):
		return eventAwaitsAdd
	case at.Outdated && configuresLink(e) && now.Sub(e.Time) < UnannouncedWait:
		return eventAwaitsInterfaces
	case at.Outdated && e.Kind == firewall.EventAddress && now.Sub(e.Time) < engineWait:
		return eventAwaitsInterfaces // the kernel may have formed it, and a busy daemon takes long to record that
	}
	return eventForeign
}

// reportForeign raises an alert for an unexplained event. A loss of events is only logged if the rules are intact.
func (d *Detector) reportForeign(at Attachment, e firewall.Event, rulesIntact bool) {
	if e.Kind == firewall.EventBlind {
		d.scope.Log().Warn("events lost", "reason", e.What)
		if rulesIntact {
			return
		}
	}
	d.alertEvent(at, e, rulesIntact)
}

// unannounced is an event that an ADD or DEL may still explain.
type unannounced struct {
	firewall.Event
	had []store.Interface // the announced interfaces at that time
}

// mayPrecedeAdd reports whether an event configures an interface that the host has just created.
func (at Attachment) mayPrecedeAdd(e firewall.Event) bool {
	return configuresLink(e) && at.justCreatedByHost(e.Index)
}

// configuresLink reports whether a runtime causes such events when it sets up an interface.
func configuresLink(e firewall.Event) bool {
	return e.Kind == firewall.EventLink || e.Kind == firewall.EventAddress || e.Kind == firewall.EventRoute
}

// awaitAnnouncement defers an event that may precede an ADD or DEL.
func (d *Detector) awaitAnnouncement(at Attachment, e firewall.Event) {
	if len(d.unannounced) < queueLimit {
		d.unannounced = append(d.unannounced, unannounced{e, at.Announced})
	}
}

// alertUnannounced raises alerts for deferred events that no ADD or DEL explained in time.
func (d *Detector) alertUnannounced() {
	for len(d.unannounced) > 0 {
		n := d.unannounced[0]
		at := d.owner.Attachment()
		if at.undecided(n.Time) {
			return
		}
		d.unannounced = d.unannounced[1:]
		if n.Came && at.gone(n.Event) { // the host has removed the interface again
			continue
		}
		if slices.EqualFunc(n.had, at.Announced, SameInterface) && !at.Rewired.After(n.Time) {
			d.alertEvent(at, n.Event, true)
		}
	}
}
