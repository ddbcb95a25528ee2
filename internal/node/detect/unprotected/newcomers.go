package unprotected

import (
	"context"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/naming"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A service that was deployed with a loss, or after it, may work only because of that loss. Nobody has had a reason to allow
// its calls, so an undo could cut it off.

// newcomersAmong returns a finding for each such service that the undos would give a restriction with which it has never run.
func (w *Watcher) newcomersAmong(ctx context.Context, l loss, restricted []finding) (list []finding) {
	ctx, cancel := context.WithTimeout(ctx, journalWait)
	defer cancel()

	earliest := l.began().Add(-sameCause)
	for _, f := range restricted {
		known, r, gained := l.state.View.Remembered(f.Service), w.records[f.subject], f.lost&^f.now.active()
		if known == nil {
			continue
		}

		isNew := gained&^r.Parts != 0 && !known.First().Before(earliest)
		hasReturned := gained&r.Unused != 0 && len(w.replicasOf(l.state, f.subject)) > 0
		if (isNew || hasReturned) && !w.wasExpected(l, f.workloads[0]) && w.hasFuture(ctx, l.state, known) {
			list = append(list, f)
		}
	}
	slices.SortFunc(list, func(a, b finding) int { return compareSubjects(a.subject, b.subject) })
	return slices.CompactFunc(list, func(a, b finding) bool { return a.subject == b.subject })
}

// wasExpected reports whether a policy selected only the service of a pod before a loss, as for a job that had not run yet.
func (w *Watcher) wasExpected(l loss, x *identity.Workload) bool {
	enforced := w.enforcedBefore(l, x.Namespace)
	return len(enforced) > 0 && slices.ContainsFunc(enforced[0].set.Applying(x), func(p *policy.Policy) bool {
		shares := func(other *identity.Workload) bool {
			return other.Service != x.Service && selects(&p.Spec.PodSelector, other.Labels)
		}
		return p.Namespace != "" && len(p.Spec.PodSelector.MatchLabels) > 0 && !slices.ContainsFunc(l.pods[x.Namespace], shares)
	})
}

// hasFuture is false for a service that neither runs nor will run again, such as a pod with which a user has examined the loss.
func (w *Watcher) hasFuture(ctx context.Context, s *state.State, known *identity.Remembered) bool {
	hasOtherController := naming.HasControllerLabels(known.Labels) && !hasTemplate(&identity.Workload{Labels: known.Labels})
	if known.Runs || hasOtherController || len(w.replicasOf(s, subject{Service: known.Service()})) > 0 {
		return true
	}
	read := w.controllersIn(ctx, s, known.Namespace)
	return !read.isRead || slices.ContainsFunc(read.list, func(c state.Controller) bool { return selects(&c.Selector, known.Labels) })
}
