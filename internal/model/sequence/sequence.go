// Package sequence orders the writes of a change to the Kubernetes API. Nodes enforce every state in between, so each
// must allow the calls that are allowed before and after the change, and deny those that are denied before and after it.
// It does no I/O.
//
// Each changed object has a few versions (object.go). A condition decides by the evaluator whether a combination of
// versions is safe for one pod or one call (condition.go), and a search finds a path of safe combinations (search.go).
package sequence

import (
	"cmp"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
)

// KindNamespace is the kind of the objects that declare modes.
const KindNamespace = "Namespace"

// planner has the objects of one change, and the pods that they affect.
type planner struct {
	plan     *change.Plan
	universe *effect.Universe
	objects  []*object
	subjects []*subject
}

// write moves an object to one of its versions.
type write struct {
	*object
	to int
}

// Of orders the writes of a finished plan. It also returns the value of [api.Preview.Transient].
func Of(plan *change.Plan, view *identity.View) (*api.WriteOrder, *api.Effect) {
	p := newPlanner(plan, view)
	p.addConditions()

	out := &api.WriteOrder{Writes: []api.ObjectWrite{}}
	var gaps []gap
	for _, group := range p.groups() {
		writes := order(group)
		gaps = append(gaps, replay(writes, func(c *condition) bool { return c.essential })...)
		out.Writes = append(out.Writes, staged(writes)...)
	}

	// Independent groups share their waits.
	slices.SortStableFunc(out.Writes, func(a, b api.ObjectWrite) int { return cmp.Compare(a.Stage, b.Stage) })
	out.Gaps = warnings(gaps)
	return out, transient(gaps)
}

// groups partitions the objects, so that no condition concerns two groups.
func (p *planner) groups() (out [][]*object) {
	grouped := map[*object]bool{}
	for _, first := range p.objects {
		if grouped[first] {
			continue
		}
		grouped[first] = true
		group := []*object{first}
		for i := 0; i < len(group); i++ {
			for _, c := range group[i].conditions {
				for _, o := range c.objects {
					if !grouped[o] {
						grouped[o] = true
						group = append(group, o)
					}
				}
			}
		}
		slices.SortStableFunc(group, compareObjects)
		out = append(out, group)
	}
	return out
}

// staged gives each write the earliest stage that keeps it behind the writes with which it shares a condition. One node
// receives the writes of one kind in order. Other kinds arrive on other watches, and other nodes at other times.
func staged(writes []write) (out []api.ObjectWrite) {
	stages := map[*object]int{} // of the latest write
	for _, w := range writes {
		stage := stages[w.object]
		for _, c := range w.conditions {
			for _, other := range c.objects {
				earlier, written := stages[other]
				if written && (c.twoNodes || other.name.Kind != w.name.Kind) {
					earlier++
				}
				stage = max(stage, earlier)
			}
		}
		stages[w.object] = stage
		out = append(out, api.ObjectWrite{Object: w.name, Stage: stage, Interim: w.versions[w.to].interim})
	}
	return out
}
