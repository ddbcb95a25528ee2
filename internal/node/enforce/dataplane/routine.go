package dataplane

import (
	"context"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/monitor"
)

const (
	// PresenceEvery is the interval at which the path of a namespace is checked. The sockets of the daemon keep it
	// alive, so no event reports that the runtime deleted it.
	PresenceEvery = time.Second
	// sweepEvery is the interval at which rules are verified without an event, and failed operations are retried.
	sweepEvery = 30 * time.Second
)

// routine owns the workload's namespace until ctx ends. The context's cause determines whether the rules are removed.
func (w *workload) routine(ctx context.Context) {
	defer close(w.done)
	g := &w.handle
	g.backends = w.dp.backends.Client(w.id, w.wasRunning(), w.DNSNames().Of)
	defer w.release(ctx, g)
	w.usage.Begin()
	var retry <-chan time.Time
	w.schedule("start")
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.reconciles:
			retry = w.serve(ctx, g)
		case <-retry:
			retry = w.serve(ctx, g)
		case f := <-w.calls:
			f()
		case <-g.layout.due():
			w.onLayoutChange(g)
		case <-g.layout.pause:
			g.layout.pause = nil
		case <-w.wakes:
			w.pollMonitors(monitor.Woken)
		case due := <-w.rounds:
			if !w.present(g) {
				w.end(errRulesKept)
				w.dp.withdraw(w, "its namespace is gone")
				return
			}
			w.round(g, due)
		}
		w.inode.Store(g.inode)
		w.needsPolling.Store(g.ns == nil || w.flowLog.Reader() == nil || g.relocate || w.tamper.Waiting())
	}
}

// round runs the periodic checks.
func (w *workload) round(g *nsHandle, due monitor.Due) {
	w.followHostEnds()
	if g.relocate {
		w.locate(g)
	}
	if due&monitor.Counters != 0 {
		w.renewLease(g)
		w.recent.expire()
		w.sessions.expire()
	}
	if due&monitor.Sweep != 0 {
		w.verifySides(g, time.Now())
		w.schedule("sweep")
	}
	w.pollMonitors(due | monitor.Second)
}
