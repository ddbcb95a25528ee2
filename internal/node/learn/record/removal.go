package record

import (
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/files/downtime"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Without a daemon, the emergency switch removes the rules of all workloads that are not in quarantine, and only the next
// daemon restores them. That part of the downtime is not unknown, but open.

// causeRemoval is the cause of such a change.
const causeRemoval = "rules removed"

// RulesRemoved notes a use of the switch that preceded this daemon. Call it before Run.
func (r *Recorder) RulesRemoved(by downtime.Order) {
	kept := downtime.Files(r.env.Config.Socket).Quarantines()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.removal, r.kept = &by, kept
}

// recordRemoval records the change, and an open period for the workloads of the previous daemon and of this one. If it is
// unknown when one of them ran, its period is the whole time. The caller holds ioLock.
func (r *Recorder) recordRemoval(previous checkpoint) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.removal == nil {
		return
	}
	at := ordered.Earlier(stamp(r.removal.Time), r.started)
	change := api.RecordedChange{
		Time: at, Node: r.env.Config.Node, Cause: causeRemoval, Who: r.removal.Who, Message: "emergency switch without the daemon",
	}

	open := map[string]api.ProtectionPeriod{} // by workload
	enforced := map[string]bool{}             // by workload: it was, or would have been without the switch
	modes := r.desired.Snapshot().Modes.Lifted()
	for _, w := range r.workloads {
		p := api.ProtectionPeriod{Time: at, Workload: w.period.Workload, Service: w.period.Service}
		if w.identity.Local && !w.identity.Adopted {
			p.Time = ordered.Later(at, stamp(w.identity.Since))
		}
		open[p.Workload] = p
		enforced[p.Workload] = (w.period.Ingress || w.period.Egress) && modes.Of(w.identity.Service) == policy.Enforce
	}
	for _, p := range previous.lastPeriods() {
		open[p.Workload] = api.ProtectionPeriod{Time: at, Workload: p.Workload, Service: p.Service}
		enforced[p.Workload] = p.Status == api.ProtectionEnforced
	}

	for _, w := range r.workloads {
		if r.kept.Has(w.identity.ID) {
			delete(open, w.period.Workload)
		}
	}

	for _, name := range slices.Sorted(maps.Keys(open)) {
		p := open[name]
		if widened := (api.Widening{Service: p.Service}); enforced[name] && !slices.Contains(change.Widened, widened) {
			change.Widened = append(change.Widened, widened)
		}
		p.Last, p.Node = r.started, r.env.Config.Node
		p.Protection = api.Protection{Status: api.ProtectionNone, Reason: "the emergency switch removed its rules"}
		if p.Time.Before(p.Last) {
			r.periods = append(r.periods, p)
		}
	}
	r.described = slices.Insert(r.described, 0, change)
}

// lastPeriods returns the period that each workload had when its daemon ended.
func (c checkpoint) lastPeriods() []api.ProtectionPeriod {
	return slices.DeleteFunc(slices.Concat(c.Protection, c.Ended), func(p api.ProtectionPeriod) bool { return p.Last.Before(c.Time) })
}
