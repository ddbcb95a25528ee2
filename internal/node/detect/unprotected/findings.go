package unprotected

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	// settleTime is how long a difference must last. It covers the writes of one commit, and the time until the plugin has
	// recorded its command.
	settleTime = 15 * time.Second
	// maxSettleTime limits the wait for further causes. An alert is due within a minute, which also includes the wait for
	// the rest of a commit, the interval between checks, and reading journals.
	maxSettleTime = 30 * time.Second
	// lateEntry is how long journals are read after a change, because the plugin may first wait for a slow node.
	lateEntry = 2 * time.Minute
)

// The kinds of findings. They are stored.
const (
	kindLost    = "lost"
	kindRenamed = "renamed"
	kindNew     = "new"
)

// finding is a subject that needs an open alert.
type finding struct {
	subject
	kind      string
	scope     string
	present   []*identity.Workload // see workloadsOf
	workloads []*identity.Workload // the same, with stand-ins for its absent groups

	lost   parts                        // by those that are present; for kindLost, with the following four fields
	lostBy map[*identity.Workload]parts // has each workload that lacks something
	now    protection
	causes []cause
	began  time.Time

	rename *state.Rename // for kindRenamed
}

// isOpenedBy reports whether a policy, which may be nil, has a wide rule that takes a part that a finding has lost.
func (f finding) isOpenedBy(p *policy.Policy) bool {
	if p == nil || p.Spec.Tier == policy.BaselineTier || f.quarantine != "" {
		return false
	}
	set, err := policy.NewSet(*p)
	return err == nil && slices.ContainsFunc(f.lacking(), func(x *identity.Workload) bool { return openedBy(set, x)&f.lostBy[x] != 0 })
}

// isSelectedIn reports whether a policy of a set applies to a workload that lacks something.
func (f finding) isSelectedIn(set *policy.Set) bool {
	return slices.ContainsFunc(f.lacking(), func(x *identity.Workload) bool { return len(set.Applying(x)) > 0 })
}

func (f finding) lacking() []*identity.Workload { return slices.Collect(maps.Keys(f.lostBy)) }

// compare returns the finding of a subject without its kind and its causes.
func (w *Watcher) compare(s *state.State, sub subject, running members) finding {
	r, present := w.records[sub], running.workloadsOf(s, sub)
	f := finding{subject: sub, present: present, workloads: r.withStandIns(present)}
	if r.Parts == 0 || present == nil {
		return f
	}

	f.now = r.protectionIn(s, sub, present...)
	if f.lost = r.Parts &^ f.now.active(); f.lost != 0 {
		f.lostBy = map[*identity.Workload]parts{}
		for _, x := range f.workloads {
			if lost := r.lostBy(s, sub, x) & r.expectedOf(x); lost != 0 {
				f.lostBy[x] = lost
			}
		}
	}
	return f
}

// findings returns the differences that have lasted, sorted. waiting reports whether there are others.
func (w *Watcher) findings(ctx context.Context, s *state.State, running members) (found []finding, waiting bool) {
	ctx, cancel := context.WithTimeout(ctx, journalWait)
	defer cancel()
	read, current := journals{}, newComparison(s.View, s.Policies.Set)

	// All differences are noted before any is examined, because one that is new prolongs the wait for the others.
	for _, f := range w.differences(ctx, s, running) {
		isDue := true
		switch f.kind {
		case kindLost:
			isDue = w.examineLoss(ctx, s, running, read, &f, current)
		case kindNew:
			isDue = w.hasLasted(f)
		}

		waiting = waiting || !isDue
		if isDue && (f.kind != kindLost || f.lost != 0) {
			f.scope = scopeOf(s, f.subject)
			found = append(found, f)
		}
	}

	maps.DeleteFunc(w.lapses, func(sub subject, _ *lapse) bool {
		_, known := w.records[sub]
		return !known
	})
	slices.SortFunc(found, func(a, b finding) int { return compareSubjects(a.subject, b.subject) })
	return found, waiting
}

// differences returns the subjects that differ from their records, and notes in their lapses since when.
func (w *Watcher) differences(ctx context.Context, s *state.State, running members) (list []finding) {
	renames := map[identity.Service]*state.Rename{}
	for _, r := range s.Renames(w.checked) {
		for _, service := range r.Services {
			renames[service] = &r
		}
	}

	pause := func(sub subject) {
		if l := w.lapses[sub]; l != nil && len(running[sub]) == 0 {
			l.pause(w.checked)
		}
	}
	for sub, r := range w.records {
		w.noteStart(s, sub)
		if !w.isExamined(ctx, s, sub, running) {
			pause(sub)
			continue
		}

		f := w.compare(s, sub, running)
		switch {
		case f.lost != 0:
			f.kind = kindLost
			w.beginWait(sub)
		case renames[sub.Service] != nil && sub.quarantine == "" && !r.Accepted:
			f.kind, f.rename = kindRenamed, renames[sub.Service]
		case r.Stray && !isDecided(s, sub.Service):
			f.kind = kindNew
			w.beginWait(sub)
		default:
			pause(sub)
			continue
		}
		list = append(list, f)
	}
	return list
}

// isExamined reports whether a subject can have a finding. One that has started with a loss has it while it is stopped too, because
// the next workload would lack the same. So does one with an alert. Both end with the subject's deletion.
func (w *Watcher) isExamined(ctx context.Context, s *state.State, sub subject, running members) bool {
	if len(running[sub]) > 0 {
		return true
	}
	hasStarted := w.lapses[sub] != nil && w.lapses[sub].hasStarted
	return (hasStarted || w.records[sub].Alert.Kind == kindLost) && !w.isDeleted(ctx, s, sub)
}

// examineLoss removes the parts that commands have declared from a finding and from its record, and adds the causes of the rest.
// It reports false while the loss is too recent for that.
func (w *Watcher) examineLoss(ctx context.Context, s *state.State, running members, read journals, f *finding, current *comparison) bool {
	w.readCommands(ctx, read, f.subject, current)
	w.noteUntried(*f, current)
	if !w.hasLasted(*f) {
		return false
	}

	// Accepting one command puts all of them in the past, also those that have taken something from absent pods.
	l, r := w.lapseOf(f.subject), w.records[f.subject]
	lowered := r
	var deleted []string
	for _, pods := range r.divide(f.workloads) {
		if lost := r.lostBy(s, f.subject, pods...); lost != 0 {
			declared, policies := w.declared(ctx, read, finding{subject: f.subject, workloads: pods}, current.set)
			if declared&lost != 0 {
				lowered, deleted = lowered.without(pods[0], declared&lost), append(deleted, policies...)
			}
		}
	}
	if lowered.Parts != r.Parts || !lowered.grouping.equal(r.grouping) {
		w.accept(f.subject, lowered, deleted...)
		*f = w.compare(s, f.subject, running)
		f.kind = kindLost
		if _, causes := l.causesOf(f.lost); len(causes) == 0 { // the cause of the rest may not have been queued yet
			l.since = w.checked
		}
	}

	// The time before the remaining causes does not count, because their command may not be recorded yet.
	f.began, f.causes = l.causesOf(f.lost)
	l.since = ordered.Later(l.since, f.began)
	if f.lost != 0 && !w.hasLasted(*f) {
		return false
	}

	if r = w.records[f.subject]; f.lost&^f.now.written&^r.Missing != 0 {
		r.Missing |= f.lost &^ f.now.written
		w.put(f.subject, r)
	}
	return true
}

// isDecided reports whether a mode that blocks nothing was set for a service itself.
func isDecided(s *state.State, service identity.Service) bool {
	return s.Modes.Resolve(service).Mode != policy.Enforce && hasOwnMode(s, service)
}

func hasOwnMode(s *state.State, service identity.Service) bool {
	source := s.Modes.Resolve(service).Source
	return source >= state.FromAnnotation && source != state.FromAll
}

// beginWait notes that a subject runs with a difference.
func (w *Watcher) beginWait(sub subject) {
	l := w.lapseOf(sub)
	if l.since.IsZero() {
		l.since = w.checked
		if len(l.causes) > 0 && !l.hasRun { // its pods have started after the loss, as those of other services may
			w.lastCause = w.checked
		}
	}
	l.hasRun = true
}

// hasLasted reports whether a finding is due. One with a cause also waits for a pause in the causes of all subjects. The edits
// of one tool are then reported together, and a command that began the difference does not shorten the wait for them.
//
// It uses the beginning of the check. With the clock, the wait could end between two services of one loss.
func (w *Watcher) hasLasted(f finding) bool {
	l, wait := w.lapseOf(f.subject), settleTime
	if len(l.causes) > 0 && w.checked.Sub(w.lastCause) < settleTime {
		wait = maxSettleTime
	}
	return w.records[f.subject].Alert.Kind == f.kind || w.checked.Sub(l.since) >= wait
}

// declared returns the parts that commands have taken without a change that this daemon has seen them make.
func (w *Watcher) declared(ctx context.Context, read journals, f finding, set *policy.Set) (taken parts, deleted []string) {
	r, now := w.records[f.subject], w.env.Now()
	if f.quarantine != "" {
		_, lifted := w.desired.QuarantineLifted(f.workloads[0], r.Since)
		if expired := !r.Until.IsZero() && !now.Before(r.Until); lifted || expired {
			return quarantined, nil
		}
		return 0, nil
	}

	isRecent := r.Alert.Kind != kindLost || now.Before(w.lapseOf(f.subject).lastChange().Add(lateEntry))
	if w.env.Config.Kubernetes == nil || !isRecent {
		return 0, nil
	}
	return w.declaredByPlugin(ctx, read, f, set)
}
