package dataplane

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/internal/node/netsetup"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	// tamperQueue limits the events queued for a workload. Alerts are deduplicated anyway, and overflow is recorded.
	tamperQueue = 64
	// checkTries limits the readings of a ruleset that changes while it is read.
	checkTries = 5
	// checkShare limits the cost of a container that changes things in a loop: after each check the next one waits so
	// many times as long, at most checkPause.
	checkShare = 20
	checkPause = 400 * time.Millisecond
	// linkWait is how long a new interface waits for its peer, because the kernel reports the ends of a veth one after
	// the other.
	linkWait = 200 * time.Millisecond
)

// watchEvents are the events that a workload has received and not processed.
type watchEvents struct {
	events chan *firewall.Event // of the watch; each workload has one of these, mostly empty
	lost   atomic.Bool          // some found the channel full

	pending []firewall.Event
	due     <-chan time.Time // when they are judged; nil: nothing is pending
	rest    time.Time        // not before
	again   bool             // the interfaces are to be located again
	links   []int            // those in the namespace when they were located last
}

// routineWatcher receives namespace events until ctx ends.
func (dp *Manager) routineWatcher(ctx context.Context) {
	if err := dp.watcher.Run(ctx); err != nil {
		dp.unwatched.Store(true)
		dp.log.Error("namespaces are not watched any more; the sweep goes on", "err", err)
		dp.health.Warn("watcher", "changes in containers are detected only by the periodic check: "+err.Error())
	}
}

// openWatch starts watching the namespace for foreign changes.
func (w *workload) openWatch(g *nsHandle) error {
	watch, err := w.dp.watcher.Watch(firewall.WatchConfig{Namespace: w.Record().NetNS, Own: g.ns, Adopted: w.adopted,
		Tell: g.events.note, LayoutChanged: g.layout.signal})
	text := ""
	if err == nil {
		g.watch = watch
		if !g.inspected.IsZero() {
			g.layout.signal() // it may have changed before the watch began
		}
	} else {
		text = fmt.Sprintf("%s: changes in its namespace are detected only by the periodic check: %v", w, err)
	}
	w.dp.health.Warn("watch "+w.id, text)
	return err
}

// note passes an event to the routine, and never waits.
func (s *watchEvents) note(e firewall.Event) {
	select {
	case s.events <- &e:
	default:
		s.lost.Store(true)
	}
}

// onEvent queues a foreign change. The first is processed immediately; those that follow soon are batched.
func (w *workload) onEvent(g *nsHandle, e firewall.Event) {
	s := &g.events
	if len(s.pending) >= tamperQueue {
		s.lost.Store(true)
		return
	}
	s.pending = append(s.pending, e)
	s.plan(e)
}

// plan schedules the processing of an event.
func (s *watchEvents) plan(e firewall.Event) {
	if s.due != nil {
		return
	}
	at := s.rest
	if ripe := e.Time.Add(linkWait); e.Came && ripe.After(at) {
		at = ripe
	}
	s.due = time.After(max(0, time.Until(at)))
}

// processEvents checks and repairs the rules and reports the queued events. Events that may precede an ADD wait.
func (w *workload) processEvents(g *nsHandle) {
	s := &g.events
	events, began := s.pending, time.Now()
	s.pending, s.due = nil, nil
	if s.lost.Swap(false) {
		events = append(events, firewall.Event{Time: began, Kind: firewall.EventBlind, What: "too many events to report"})
	}
	drift, err := checkRules(g.ns)
	w.repair(err)
	w.inspect(g)
	var told firewall.Event
	for _, e := range events {
		if e.Came && began.Sub(e.Time) < linkWait {
			s.pending = append(s.pending, e)
			continue
		}
		byEngine := w.changesNetworks(g, e) // before a former change of it explains this one
		switch {
		case w.explained(e), w.isUnannounced(g, e, byEngine):
			continue
		case s.again && (e.Kind == firewall.EventAddress || e.Kind == firewall.EventLink) && began.Sub(e.Time) < UnannouncedWait:
			s.pending = append(s.pending, e) // the record of interfaces was being changed, and does not say yet whose it is
			continue
		case e.Kind == firewall.EventBlind:
			w.log.Warn("events lost", "reason", e.What)
			told = firewall.Event{}
			if drift == nil {
				continue
			}
		}
		told = e
		w.tampered(e, drift == nil)
	}
	if drift != nil && told.Kind != firewall.EventNftables {
		// Nobody told of what made the rules another.
		w.alertDrift(began, drift)
	}
	s.rest = time.Now().Add(min(checkShare*time.Since(began), checkPause))
	if len(s.pending) > 0 {
		s.plan(s.pending[0])
	}
}

// tampered raises an alert for a foreign change, unless it is part of the usual setup of the service.
func (w *workload) tampered(e firewall.Event, harmless bool) {
	t := alert.Tampering{Time: e.Time, What: e.What, Table: e.Table, Process: e.Process, PID: e.PID, Harmless: harmless}
	t.Why, t.Advice, t.Severity = w.classifyTampering(e)
	if harmless {
		var result netsetup.Result
		switch result, t.Changes = w.checkSetup(e); result {
		case netsetup.Usual:
			return
		case netsetup.Learned:
			t.Severity, t.Advice = alert.Low, "check that the service is meant to do this; it is in learn mode, so this now counts as usual"
		}
	}
	if e.PID == 0 && e.Process == "" {
		t.Process, t.PID, t.Others = w.dp.senders.Find(w.Record().NetNS, e.Port)
	}
	w.alert(t)
}

// checkRules compares the rules in the kernel with the applied ones. It retries if the ruleset changes during the read.
func checkRules(ns *firewall.Namespace) (*firewall.Drift, error) { return retryRead(ns.Check) }

// retryRead repeats a read until it is not interrupted.
func retryRead(read func() error) (drift *firewall.Drift, err error) {
	for range checkTries {
		if err = read(); err == nil || errors.As(err, &drift) || errors.Is(err, firewall.ErrGone) {
			break
		}
	}
	return drift, err
}

// inspectEvery is the interval at which watched state is also polled.
const inspectEvery = 10 * time.Minute

// sweep checks the rules without an event.
func (w *workload) sweep(g *nsHandle) {
	done := w.dp.awaitTurn(w.ctx, policy.Sides{}, w.Active().written()) // it may read all elements
	drift, err := retryRead(g.ns.Sweep)
	done()
	if drift != nil {
		w.alertDrift(w.dp.now(), drift)
	}
	w.repair(err)
	if g.watch == nil || w.dp.unwatched.Load() || time.Since(g.inspected) >= inspectEvery {
		w.inspect(g)
	} else {
		w.followRewriting(g) // iptables' older backend tells nobody
	}
}

// inspect locates the interfaces and detects redirects.
func (w *workload) inspect(g *nsHandle) {
	g.inspected = time.Now()
	w.locate(g)
	w.followLayout()
	w.followRewriting(g)
}

// poll detects changes that raise no event, mainly sysctls.
func (w *workload) poll(g *nsHandle) {
	if g.ns == nil {
		return
	}
	if g.watch == nil && w.openWatch(g) != nil {
		return
	}
	if err := g.watch.Look(); err != nil {
		w.log.Warn("namespace not inspected", "err", err)
	}
}

// alertSeizures raises alerts for tables that another process took while they had no owner.
func (w *workload) alertSeizures(g *nsHandle) {
	for _, s := range g.ns.Seizures() {
		w.alert(alert.Tampering{Time: w.dp.now(), What: s.String(), Table: s.Table, Process: s.Process, PID: s.PID,
			Why:    "that process controlled the namespace's rules until now; the guard on the host stayed active",
			Advice: "stop that container, and run bulkheadd holder so that the rules stay protected while the daemon is down"})
	}
}

func (w *workload) alert(t alert.Tampering) {
	t.Workload = w.dp.index.View().Workload(w.id)
	w.dp.alerts.Send(t.Alert(w.dp.cfg.Node))
}

// repair forces the next reconcile to write the rules.
func (w *workload) repair(err error) {
	if err == nil || errors.Is(err, firewall.ErrGone) {
		return // the routine looks for the namespace itself
	}
	w.log.Warn("rules drifted", "err", err)
	w.mu.Lock()
	w.state.Valid = false
	w.mu.Unlock()
	w.kick("drift")
}
