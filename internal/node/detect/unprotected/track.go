package unprotected

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxCauses limits the changes that are remembered for one lapse.
const maxCauses = 8

// lapse is a difference from a record that may need an alert.
type lapse struct {
	since  time.Time // when its subject was first seen to run with it; zero while that does not run
	hasRun bool      // it has been seen to run with it at any time
	causes []cause   // oldest first

	hasStarted bool // its subject was stopped, and has had a new workload since the last cause

	enforced   []enforcement // before each cause that took active parts; oldest first
	wasUntried bool          // the field of the record before the first of them
	narrowed   bool          // an edit that no earlier daemon has seen may have taken a permission

	compared   *policy.Set // the policies for which the field of the record was last set
	comparedAt time.Time
}

// add notes a cause. Beyond the limit, the last one stands for all others, and cannot be undone.
func (l *lapse) add(c cause) {
	if len(l.causes) == maxCauses {
		l.causes, c.edits, c.taken = l.causes[:maxCauses-1], edits{}, c.taken|l.causes[maxCauses-1].taken
	}
	l.causes = append(l.causes, c)
}

// pause notes that its subject does not run.
func (l *lapse) pause(now time.Time) {
	l.since, l.compared, l.hasStarted = time.Time{}, nil, false
	if len(l.causes) == 0 || now.Sub(l.causes[0].at) > keepEnforced {
		l.enforced = nil
	}
}

// taken returns the parts that have a cause.
func (l *lapse) taken() (p parts) {
	for _, c := range l.causes {
		p |= c.taken
	}
	return p
}

// lastChange returns the last time at which a command may have concerned its subject.
func (l *lapse) lastChange() time.Time {
	last := ordered.Later(l.since, l.comparedAt)
	if len(l.causes) > 0 {
		last = ordered.Later(last, l.causes[len(l.causes)-1].at)
	}
	return last
}

// causesOf returns when some parts were lost, and the causes. It omits those whose loss was declared or has ended.
func (l *lapse) causesOf(lost parts) (began time.Time, causes []cause) {
	causes = slices.DeleteFunc(slices.Clone(l.causes), func(c cause) bool { return c.taken&lost == 0 })
	if len(causes) == 0 {
		return l.since, nil
	}
	return causes[0].at, causes
}

func (w *Watcher) lapseOf(sub subject) *lapse {
	if w.lapses[sub] == nil {
		w.lapses[sub] = &lapse{}
	}
	return w.lapses[sub]
}

// members has the workloads of each subject that policies can tell apart.
type members map[subject][]*identity.Workload

// running returns the watched subjects that run, in some namespaces or, for nil, in all.
func (w *Watcher) running(s *state.State, namespaces []string) members {
	out := members{}
	for _, x := range s.View.Workloads {
		if namespaces != nil && !slices.Contains(namespaces, x.Namespace) {
			continue
		}
		if !w.counts(s, x) {
			continue
		}

		sub := subject{Service: x.Service}
		if known := out[sub]; len(known) == 0 || !known[len(known)-1].SameLabels(x) {
			out[sub] = append(known, x)
		}
		for _, t := range []state.QuarantineTarget{state.WorkloadTarget(x), {Kind: api.QuarantineOfService, Namespace: x.Namespace, Name: x.Service.Name}} {
			target := subject{identity.Service{Namespace: t.Namespace, Name: t.Name}, t.Kind}
			if w.records[target].Parts != 0 {
				out[target] = append(out[target], x)
			}
		}
	}
	return out
}

// counts reports whether a workload is watched, and runs.
func (w *Watcher) counts(s *state.State, x *identity.Workload) bool {
	return state.Runs(x) && w.watches(s, x)
}

// watches reports whether this node checks a workload.
func (w *Watcher) watches(s *state.State, x *identity.Workload) bool {
	_, isInKubernetes := s.View.Nodes[x.Node]
	isWatched := s.View.IsHere(x) || w.owner == "" && isInKubernetes
	if !isWatched || x.HostNetwork || s.Unidentified[x.ID] != nil {
		return false
	}
	return w.env.Config.Kubernetes == nil || !w.hooks.Terminating(x) // the pods of a deleted service outlast its policies
}

// workloadsOf returns the workloads of a subject, or a stand-in for its next one. It returns nil if there is neither.
func (m members) workloadsOf(s *state.State, sub subject) []*identity.Workload {
	if len(m[sub]) > 0 {
		return m[sub]
	}
	if sub.quarantine != "" {
		return []*identity.Workload{{Namespace: sub.Namespace, Name: sub.Name, Service: sub.Service}}
	}
	if standIn := s.View.StandIn(sub.Service); standIn != nil {
		return []*identity.Workload{standIn}
	}
	return nil
}

// scopeOf returns the project of a service, or else its namespace.
func scopeOf(s *state.State, sub subject) string {
	if r := s.View.Remembered(sub.Service); r != nil {
		return cmp.Or(directory.Project(r.Labels), sub.Namespace)
	}
	return sub.Namespace
}

// follow lowers the records by what a command has taken, and notes any other change that takes something as a cause.
func (w *Watcher) follow(c change) {
	// The emergency switch only suspends protection, so whatever is lost meanwhile is reported once it is lifted.
	c.before, c.after = withoutSwitch(c.before), withoutSwitch(c.after)
	if c.isLate {
		view := w.env.Index.View()
		c.before, c.after = c.before.At(view), c.after.At(view)
	}
	running := w.running(c.after, c.namespaces)

	w.edits.continueFrom(c.before.Policies.Set, w.records)
	c.followed = maps.Clone(w.edits.continued)
	w.rememberChange(c)

	// The stored state of a daemon that has just started may be older than the records, so it must not raise them.
	if !w.checked.IsZero() {
		w.observe(c.before, running, c.at)
		defer w.observe(c.after, running, c.at)
	}

	for sub := range w.records {
		if c.namespaces != nil && !slices.Contains(c.namespaces, sub.Namespace) {
			continue
		}

		isService, isStopped := sub.quarantine == "", len(running[sub]) == 0
		if isStopped {
			w.markUnused(sub)
			w.yieldToExemption(c.after, sub, running)
		} else if isService {
			w.noteUnsettled(c, sub, running[sub])
		}
		if w.records[sub].Parts != 0 {
			w.followFor(c, sub, running)
		}
		if isStopped && isService {
			w.observeStopped(c, sub)
		}
	}
}

// followFor is the part of follow for one subject.
func (w *Watcher) followFor(c change, sub subject, running members) {
	r, present := w.records[sub], running.workloadsOf(c.after, sub)
	workloads := r.withStandIns(present)
	if r.lostBy(c.after, sub, workloads...) == 0 {
		return
	}

	lowered := r
	var taken, active parts // of the pods that are present
	var isLowered, endsActive bool
	for _, pods := range r.divide(workloads) {
		before, after := r.protectionIn(c.before, sub, pods...), r.protectionIn(c.after, sub, pods...)
		endsActive = endsActive || before.active()&^after.active() != 0

		// A policy that is removed after its mode is a cause too, because restoring only the mode would not help.
		lost := before.written &^ after.written
		if after.mode < before.mode {
			lost = r.Parts
			if c.declared {
				lost &^= r.Missing
			}
		}
		if lost &= r.Parts; c.declared && lost != 0 {
			lowered, isLowered = lowered.without(pods[0], lost), true
		} else if slices.Contains(present, pods[0]) {
			taken, active = taken|lost, active|before.active()&^r.Missing
		}
	}

	if isLowered {
		w.accept(sub, lowered)
	} else if taken != 0 {
		l := w.lapseOf(sub)
		c.taken, c.active, c.from, w.lastCause = taken, active, present, c.at
		l.add(c.cause)
		if l.since.IsZero() && len(running[sub]) > 0 {
			l.since = c.at
		}
	}

	lacks := w.records[sub].lostBy(c.after, sub, present...) != 0
	if lacks && sub.quarantine == "" && w.edits.hasAllEdits(sub.Namespace) && (len(w.lapseOf(sub).enforced) == 0 || endsActive) {
		w.noteEnforced(sub, workloads, c.before.Policies.Set, c.at)
	}
}

func withoutSwitch(s *state.State) *state.State {
	if s.Modes.Switch == nil {
		return s
	}
	return s.With(s.Policies, s.Modes.Lifted())
}

// accept stores a record that was lowered, and removes the policies that a command has deleted from it.
func (w *Watcher) accept(sub subject, r record, deleted ...string) {
	if len(r.Policies) < maxPolicies { // a full list also stands for the policies that it omits
		r.Policies = slices.DeleteFunc(slices.Clone(r.Policies), func(name string) bool { return slices.Contains(deleted, name) })
	}
	r.Missing, r.Since = r.Missing&r.Parts, w.env.Now()
	w.put(sub, r)
}

// observe records the services that are new, and raises the records of those that lack nothing.
func (w *Watcher) observe(s *state.State, running members, now time.Time) {
	var fresh []subject
	allEnforced := map[string]bool{} // has the scopes with known services
	for sub, workloads := range running {
		if sub.quarantine != "" {
			continue
		}
		w.noteReplacement(s, sub)
		w.settleGain(sub, now)              // no check does that while the daemon is not synchronized
		w.yieldToExemption(s, sub, running) // it may select only the new workloads, or have been written while no daemon watched
		r, known := w.records[sub]
		active := protectionOf(s, sub, workloads...).active()
		if r.Unused&active != 0 { // even if it lacks something else
			w.noteFirstUse(s, sub, r.Unused&active, now)
			r.Unused &^= active
			w.put(sub, r)
		}
		if known && !r.Stray {
			scope := scopeOf(s, sub)
			others, exist := allEnforced[scope]
			allEnforced[scope] = (others || !exist) && active&r.Parts&isolation != 0
		}

		switch {
		case !known && active&isolation == 0:
			fresh = append(fresh, sub)
		case r.Parts&^active != 0 && r.lostBy(s, sub, workloads...) != 0:
		case s.Modes.Resolve(sub.Service).Source == state.FromResponse: // it will end
		case known && active != 0 && w.onlyStraysEnforce(s, sub, workloads):
		default:
			w.update(s, sub, workloads, now)
		}
	}

	for _, sub := range fresh {
		r := record{Since: now, Stray: allEnforced[scopeOf(s, sub)] && !w.isOpenElsewhere(s, sub)}
		w.put(sub, w.describe(s, running[sub], r.regrouped(s, sub, running[sub], now)))
	}
	for _, o := range s.Ordered.List() {
		if sub := (subject{identity.Service{Namespace: o.Namespace, Name: o.Name}, o.Kind}); o.InNamespace { // only commands end the others
			r := w.records[sub]
			r.Parts, r.Until = quarantined, o.Until
			w.raise(sub, r, now)
		}
	}
}

// onlyStraysEnforce reports whether the mode of some workloads is stricter than that of their service, because they have no owner.
func (w *Watcher) onlyStraysEnforce(s *state.State, sub subject, workloads []*identity.Workload) bool {
	isManaged := func(x *identity.Workload) bool { return !w.env.Index.IsStray(x) }
	return !slices.ContainsFunc(workloads, isManaged) && s.Modes.Resolve(sub.Service).Mode != policy.Enforce
}

// isOpenElsewhere reports whether the scope of a service has an unrestricted workload that another host watches. The service
// may only have moved here.
func (w *Watcher) isOpenElsewhere(s *state.State, sub subject) bool {
	return w.owner != "" && slices.ContainsFunc(s.View.In(sub.Namespace), func(x *identity.Workload) bool {
		other := subject{Service: x.Service}
		return state.Runs(x) && !s.View.IsHere(x) && scopeOf(s, other) == scopeOf(s, sub) &&
			protectionOf(s, other, x).active()&isolation == 0
	})
}

// update makes the current state the record of a service whose running workloads lack nothing.
func (w *Watcher) update(s *state.State, sub subject, workloads []*identity.Workload, now time.Time) {
	r := w.describe(s, workloads, w.records[sub].regrouped(s, sub, workloads, now))
	r.Stray = r.Stray && protectionOf(s, sub, workloads...).active()&isolation == 0
	r.Unused = 0
	w.raise(sub, r, now)
}

// describe adds to a record where its parts come from.
func (w *Watcher) describe(s *state.State, workloads []*identity.Workload, r record) record {
	known := r.labeling
	r.Missing, r.Untried = 0, false
	r.Policies, r.ModeFrom, r.labeling = nil, "", labeling{}
	if r.Parts != 0 {
		r.Policies = providers(s.Policies.Set, r.withStandIns(workloads))
		r.ModeFrom = s.Modes.Origin(workloads[0].Service).Source
		if len(r.Groups) > 0 && s.Modes.Resolve(workloads[0].Service).Mode != policy.Enforce { // only some of its pods are enforced
			r.ModeFrom = api.ModeFromPolicy
		}
		if w.env.Config.Kubernetes != nil {
			r.labeling = known.relabeled(workloads, r.Roles)
		}
	}
	return r
}

// raise stores a record if it differs from the known one, or if that needs renewal.
func (w *Watcher) raise(sub subject, r record, now time.Time) {
	old, known := w.records[sub]
	// The commands behind a lapse that has ended must not count as declaring a later one.
	recovers := !r.Stray && w.lapses[sub] != nil
	if recovers {
		delete(w.lapses, sub)
	}
	isSame := r.Parts == old.Parts && r.ModeFrom == old.ModeFrom && r.Stray == old.Stray && r.Until.Equal(old.Until) &&
		r.Missing == old.Missing && r.Untried == old.Untried && slices.Equal(r.Policies, old.Policies)
	hasSameWorkloads := r.labeling.equal(old.labeling) && r.grouping.equal(old.grouping)
	if !known || !isSame || recovers {
		r.Since = now
	} else if now.Before(old.Written.Add(renewEvery)) && hasSameWorkloads && r.Unused == old.Unused {
		return
	}
	w.put(sub, r)
}
