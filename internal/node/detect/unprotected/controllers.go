package unprotected

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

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
	parts    parts
	until    time.Time
	expected sets.Set[shape] // of the workloads that may replace them
}

// A shape is what a workload has in common with its replacement.
type shape struct {
	labels     string
	account    identity.Account
	anyVersion bool
}

// shapeOf returns the shape of a workload that is replaced in the same version, on any node.
func shapeOf(x *identity.Workload) shape {
	return shape{labels: labelsWithout(x, func(key, _ string) bool { return naming.PerWorkload[key] }), account: x.ServiceAccount}
}

// shapeInAnyVersion returns the shape that a workload keeps in a rollout.
func shapeInAnyVersion(x *identity.Workload) shape {
	return shape{labels: labelsWithout(x, naming.IsVolatile), anyVersion: true}
}

// labelsWithout returns the labels of a workload as a key, without those of its node and some others.
func labelsWithout(x *identity.Workload, omits func(key, value string) bool) string {
	labels := maps.Clone(x.Labels)
	maps.DeleteFunc(labels, func(key, value string) bool { return naming.IsPlacement(key) || omits(key, value) })
	return fmt.Sprintf("%q", map[string]string(labels))
}

func shapesOf(workloads []*identity.Workload, of func(*identity.Workload) shape) sets.Set[shape] {
	shapes := sets.New[shape]()
	for _, x := range workloads {
		shapes.Insert(of(x))
	}
	return shapes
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
	if gained == 0 {
		return
	}
	earlier := w.ran[sub]
	gained &^= protectionOf(s, sub, earlier).active()
	if gained == 0 {
		return
	}
	lacksGain := func(x *identity.Workload) bool {
		return gained&^protectionOf(s, sub, []*identity.Workload{x}).active() != 0
	}
	stronger, current := slices.DeleteFunc(slices.Clone(earlier), lacksGain), shapesOf(workloads, shapeInAnyVersion)
	if !shapesOf(stronger, shapeInAnyVersion).IsSuperset(current) { // a new workload has brought the gain
		return
	}

	// Another version counts as a replacement only if it cannot be the next version of a workload that has the gain.
	ended := shapesOf(earlier, shapeInAnyVersion).Difference(current)
	p := w.provisional[sub]
	w.provisional[sub] = provisional{p.parts | gained, now.Add(replaceTime), shapesOf(earlier, shapeOf).Union(ended).Union(p.expected)}
}

// withdrawProvisional lowers the records whose provisional parts have ended only because the earlier workloads are back.
func (w *Watcher) withdrawProvisional(s *state.State, running members) {
	maps.DeleteFunc(w.provisional, func(_ subject, p provisional) bool { return !w.env.Now().Before(p.until) })
	for sub, p := range w.provisional {
		hasCause := w.lapses[sub] != nil && len(w.lapses[sub].causes) > 0
		isNewAndWeaker := func(x *identity.Workload) bool {
			isWeaker := p.parts&^protectionOf(s, sub, []*identity.Workload{x}).active() != 0
			return isWeaker && !p.expected.HasAny(shapeOf(x), shapeInAnyVersion(x))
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
