package unprotected

import (
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
)

// The protection of a service is that of its weakest workload. It therefore rises while a canary with a stricter policy runs
// alone, and falls again when the other pods have been replaced. No workload has lost anything then.

// replaceTime is how long the replacement of a workload may take.
const replaceTime = 5 * time.Minute

// provisional has the parts that a record has gained only because weaker workloads have ended.
type provisional struct {
	parts parts
	until time.Time
}

// noteProvisional remembers the gains of a service that its workloads at the previous check would still lack.
func (w *Watcher) noteProvisional(s *state.State, sub subject, workloads []*identity.Workload, gained parts, now time.Time) {
	earlier := w.ran[sub]
	isNew := func(x *identity.Workload) bool { return !slices.ContainsFunc(earlier, x.SameLabels) }
	if gained == 0 || slices.ContainsFunc(workloads, isNew) {
		return
	}
	if gained &^= protectionOf(s, sub, earlier).active(); gained != 0 {
		w.provisional[sub] = provisional{w.provisional[sub].parts | gained, now.Add(replaceTime)}
	}
}

// withdrawProvisional lowers the records whose provisional parts have ended without a change of policies or modes.
func (w *Watcher) withdrawProvisional(s *state.State, running members) {
	maps.DeleteFunc(w.provisional, func(_ subject, p provisional) bool { return !w.env.Now().Before(p.until) })
	for sub, p := range w.provisional {
		hasCause := w.lapses[sub] != nil && len(w.lapses[sub].causes) > 0
		if hasCause || len(running[sub]) == 0 {
			continue
		}
		recorded := w.records[sub].Parts
		if ended := recorded & p.parts &^ protectionOf(s, sub, running[sub]).active(); ended != 0 {
			w.accept(sub, recorded&^ended)
			delete(w.provisional, sub)
		}
	}
}
