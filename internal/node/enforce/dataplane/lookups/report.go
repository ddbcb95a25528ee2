package lookups

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/dnsgate"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/dnspacket"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/packet"
)

// reader reads the log of a workload's filter, and reports the denials in it.
type reader struct {
	log        *dnsgate.QueryLog
	interfaces []firewall.Interface
	end        context.CancelFunc
	running    sync.WaitGroup
}

// startReader starts the goroutines that [Watcher.Stop] ends.
func (w *Watcher) startReader(interfaces []firewall.Interface) error {
	record := w.scope.Record()
	log, err := dnsgate.OpenQueryLog(record.NetNS, interfaces)
	if err != nil {
		return err
	}
	ctx, end := context.WithCancel(context.Background())
	d := newDenials(record.Search)
	w.reader = &reader{log: log, interfaces: interfaces, end: end}
	w.mu.Lock()
	w.denials = d
	w.mu.Unlock()

	w.reader.running.Go(func() {
		if err := log.Run(ctx, w.denied); err != nil {
			w.scope.Log().Error("reader of denied lookups stopped", "err", err)
		}
	})
	w.reader.running.Go(func() {
		for routine.Wait(ctx, d.seen) && routine.Sleep(ctx, searchTime/2) {
			w.report(time.Now())
		}
	})
	return nil
}

// Stop reports the remaining denials, such as those that made a job fail, and stops reading.
func (w *Watcher) Stop(bool) {
	if w.reader == nil {
		return
	}
	w.reader.end()
	w.reader.running.Wait()
	w.report(time.Now().Add(searchTime))
	if err := w.reader.log.Close(); err != nil {
		w.scope.Log().Warn("log of denied lookups not closed", "err", err)
	}
	w.reader = nil

	w.mu.Lock()
	defer w.mu.Unlock()
	w.denials = nil
}

// settleTime is how long after a change of rules a logged packet may still have met the earlier filter.
const settleTime = 5 * time.Second

// denied records a packet from the filter's log.
func (w *Watcher) denied(p packet.Packet) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := sighting{at: time.Now(), stopped: w.rules.Enforced()}
	names := dnspacket.QueriedNames(p)
	for _, name := range names {
		w.denials.see(name, now, name != "" && w.deniesLocked(name)) // health checks query the root, which carries no data
	}
	forItsForm := !slices.ContainsFunc(names, w.deniesLocked) && time.Since(w.changed) > settleTime
	if len(names) == 0 || forItsForm {
		w.denials.see("", now, true)
	}
}

// report raises the alerts that are due.
func (w *Watcher) report(now time.Time) {
	for _, l := range w.takeDue(now, w.scope.Spec().Hears()) {
		w.scope.Alerts.Send(l.Alert(w.scope.Config.Node))
	}
}

func (w *Watcher) takeDue(now time.Time, hearsResponses bool) (out []alert.Lookup) {
	w.mu.Lock()
	defer w.mu.Unlock()
	service := w.me.Service.String()
	list := w.denials.due(now, func(name string) bool { return !hearsResponses && !w.deniesLocked(name) })
	list = slices.DeleteFunc(list, func(d denial) bool {
		return !w.deniesLocked(d.name) || (!d.exists && w.history.neverExisted(service, d.name))
	})
	w.denials.group(list)

	for _, d := range list {
		if d.exists || !d.answered {
			w.history.add(service, d.name, requested)
		}
		out = append(out, alert.Lookup{
			Time:     w.scope.Now(),
			Workload: w.me,
			Name:     d.name,
			Domain:   d.domain,
			Policy:   w.rules.DeniedBy(d.name).String(),
			Stopped:  d.stopped,
		})
	}
	return out
}
