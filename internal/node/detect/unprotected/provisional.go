package unprotected

import (
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/naming"
)

// The protection of a service is that of its weakest workload. It therefore rises while a canary with a stricter policy runs
// alone, and falls again when the other pods have been replaced. No workload has lost anything then.

// replaceTime is how long the replacement of a workload may take.
const replaceTime = 5 * time.Minute

// provisional has the parts that a record has gained only because weaker workloads have ended.
type provisional struct {
	parts   parts
	until   time.Time
	earlier []*identity.Workload // include those that have ended
}

// isLikeAny reports whether a workload may be the replacement of one in a list. It must have the same protection, because
// a policy may select one of the labels that a replacement changes.
func isLikeAny(s *state.State, sub subject, x *identity.Workload, list []*identity.Workload) bool {
	labels, protection := lastingLabels(x), partsOfOne(s, sub, x)
	return slices.ContainsFunc(list, func(o *identity.Workload) bool {
		return maps.Equal(labels, lastingLabels(o)) && protection == partsOfOne(s, sub, o)
	})
}

// lastingLabels returns the labels that a replacement keeps, even on another node or in the next version.
func lastingLabels(x *identity.Workload) identity.Labels {
	labels := maps.Clone(x.Labels)
	maps.DeleteFunc(labels, func(key, value string) bool { return naming.IsVolatile(key, value) || naming.IsPlacement(key) })
	return labels
}

// partsOfOne returns the protection that a service would have if only one workload ran.
func partsOfOne(s *state.State, sub subject, x *identity.Workload) parts {
	return protectionOf(s, sub, []*identity.Workload{x}).active()
}

// rememberRunning notes the workloads of a check. A known service that does not run keeps its last ones.
func (w *Watcher) rememberRunning(running members) {
	maps.DeleteFunc(w.ran, func(sub subject, _ []*identity.Workload) bool {
		_, known := w.records[sub]
		return !known
	})
	maps.Copy(w.ran, running)
}

// noteProvisional remembers the gains of a service that its previous workloads would still lack.
func (w *Watcher) noteProvisional(s *state.State, sub subject, workloads []*identity.Workload, gained parts, now time.Time) {
	earlier := w.ran[sub]
	isNew := func(x *identity.Workload) bool { return !isLikeAny(s, sub, x, earlier) }
	if gained == 0 || slices.ContainsFunc(workloads, isNew) {
		return
	}
	if gained &^= protectionOf(s, sub, earlier).active(); gained != 0 {
		p := w.provisional[sub]
		w.provisional[sub] = provisional{p.parts | gained, now.Add(replaceTime), slices.Concat(p.earlier, earlier)}
	}
}

// withdrawProvisional lowers the records whose provisional parts have ended only because the earlier workloads are back.
func (w *Watcher) withdrawProvisional(s *state.State, running members) {
	maps.DeleteFunc(w.provisional, func(_ subject, p provisional) bool { return !w.env.Now().Before(p.until) })
	for sub, p := range w.provisional {
		hasCause := w.lapses[sub] != nil && len(w.lapses[sub].causes) > 0
		isNewAndWeaker := func(x *identity.Workload) bool {
			return p.parts&^partsOfOne(s, sub, x) != 0 && !isLikeAny(s, sub, x, p.earlier)
		}
		if hasCause || len(running[sub]) == 0 || slices.ContainsFunc(running[sub], isNewAndWeaker) {
			continue
		}

		recorded := w.records[sub].Parts
		if ended := recorded & p.parts &^ protectionOf(s, sub, running[sub]).active(); ended != 0 {
			w.accept(sub, recorded&^ended)
			delete(w.provisional, sub)
		}
	}
}
