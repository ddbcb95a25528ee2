package lookups

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/dnsgate"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/dnspacket"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/packet"
	"github.com/bulkhead-firewall/bulkhead/policy"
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
	w.reader = &reader{log: log, interfaces: interfaces, end: end}

	w.reader.running.Go(func() {
		if err := log.Run(ctx, w.OnDenied); err != nil {
			w.scope.Log().Error("reader of denied lookups stopped", "err", err)
		}
	})
	w.reader.running.Go(func() {
		for routine.Wait(ctx, w.denials.seen) && routine.Sleep(ctx, searchTime/2) {
			w.Report(w.scope.Now(), w.scope.Spec().Hears())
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
	w.Report(w.scope.Now().Add(searchTime), w.scope.Spec().Hears())
	if err := w.reader.log.Close(); err != nil {
		w.scope.Log().Warn("log of denied lookups not closed", "err", err)
	}
	w.reader = nil
}

// settleTime is how long after a change of rules a logged packet may still have met the earlier filter.
const settleTime = 5 * time.Second

// piece is the last denied TCP segment that had no whole query.
type piece struct {
	seq     uint32
	size    int
	repeats int
}

// mayBeMerged reports whether the sender may still retransmit a segment together with the rest of its query.
func (last *piece) mayBeMerged(p packet.Packet) bool {
	const longestQuery, maxRepeats = 255, 3
	if p.Protocol != identity.TCP || len(p.Payload) > longestQuery {
		return false
	}
	if last.seq != p.Seq || last.size != len(p.Payload) {
		*last = piece{seq: p.Seq, size: len(p.Payload)}
	}
	last.repeats++
	return last.repeats <= maxRepeats
}

// OnDenied records a packet from the filter's log.
func (w *Watcher) OnDenied(p packet.Packet) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := sighting{at: w.scope.Now(), stopped: w.rules.Enforced()}
	names := dnspacket.QueriedNames(p)
	if len(names) == 0 && w.piece.mayBeMerged(p) {
		return
	}
	for _, name := range names {
		w.denials.see(name, now, name != "" && w.deniesLocked(name)) // health checks query the root, which carries no data
	}
	forItsForm := !slices.ContainsFunc(names, w.deniesLocked) && now.at.Sub(w.changed) > settleTime
	if len(names) == 0 || forItsForm {
		w.denials.see("", now, true)
	}
}

// Denied is a lookup that policy denies, whether or not it was stopped.
type Denied struct {
	alert.Lookup
	Queried time.Time
	By      policy.Key
	Mode    policy.Mode
}

// Report records the denials that are due, and raises their alerts. readsResponses means that OnResponse receives the workload's responses.
func (w *Watcher) Report(now time.Time, readsResponses bool) {
	for _, l := range w.takeDue(now, readsResponses) {
		w.owner.RecordLookup(l)
		w.scope.Alerts.Send(l.Alert(w.scope.Config.Node))
	}
}

func (w *Watcher) takeDue(now time.Time, readsResponses bool) (out []Denied) {
	w.mu.Lock()
	defer w.mu.Unlock()
	service := w.me.Service.String()
	list := w.denials.due(now, func(name string) bool {
		return !w.deniesLocked(name) && (!readsResponses || w.mayBeCachedLocked(name))
	})
	list = slices.DeleteFunc(list, func(d denial) bool {
		if resolve.IsProbeLookup(w.me, d.name) {
			return true
		}
		if d.short != "" && (!readsResponses || w.isNeighborLocked(d.short)) {
			return true // the search may have succeeded, or was for a service that is not ready
		}
		return !w.deniesLocked(d.name) || (!d.exists && (w.nameLog.neverExisted(service, d.name) || w.isOptionalLocked(d)))
	})
	w.denials.group(list)

	for _, d := range list {
		if d.stopped {
			w.nameLog.stopped.Add(1)
		} else {
			w.nameLog.passed.Add(1)
		}
		if (d.exists || !d.answered) && !w.rules.Quarantined { // otherwise protect would ask whether to allow the name
			w.nameLog.add(service, d.name, requested)
		}
		by := w.rules.DeniedBy(d.name)
		l := alert.Lookup{
			Time:     w.scope.Now(),
			Workload: w.me,
			Name:     d.name,
			Searched: d.searched,
			Domain:   d.domain,
			Policy:   by.String(),
			Rule:     w.owner.RuleAfterLookup(w.me, d.name),
			Stopped:  d.stopped,

			Quarantined: w.rules.Quarantined,
		}
		out = append(out, Denied{Lookup: l, Queried: d.at, By: by.Key(), Mode: w.rules.Mode})
	}
	return out
}

// mayBeCachedLocked reports whether the workload may have the answer for a full name. A caching library then queries only
// the name's expansions, because the filter's NXDOMAIN cannot be cached.
func (w *Watcher) mayBeCachedLocked(name string) bool {
	return strings.Contains(name, ".") && (w.rules.Active.IsInternal(name) || w.nameLog.existed(w.me.Service.String(), name))
}

// isOptionalLocked reports whether a library looked up a name only for the optional settings of a host. That needs no
// alert if the host is allowed, or gets an alert of its own, unless the service is known to have such settings.
func (w *Watcher) isOptionalLocked(d denial) bool {
	if d.host == "" || w.nameLog.existed(w.me.Service.String(), d.name) {
		return false
	}
	return d.hostQueried || !w.deniesLocked(d.host)
}

// isNeighborLocked reports whether a name is that of a service or workload in the workload's namespace.
func (w *Watcher) isNeighborLocked(name string) bool {
	view, s := w.scope.Index.View(), identity.Service{Namespace: w.me.Service.Namespace, Name: name}
	named := func(o *identity.Workload) bool { return o.Name == name || o.Service == s }
	return view.KubeService(s) != nil || view.Remembered(s) != nil || slices.ContainsFunc(view.In(s.Namespace), named)
}
