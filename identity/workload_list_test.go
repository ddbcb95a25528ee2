//go:build !race

package identity

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/testseed"
)

// TestLongLabelList changes the pods that share a label, and reads the list of current and earlier views at random.
func TestLongLabelList(t *testing.T) {
	r, ix := rand.New(rand.NewPCG(testseed.Get(t), 1)), NewIndex("node")
	type state struct {
		view  *View
		names map[string]string // by ID
	}
	var states []state
	names, deferred := map[string]string{}, 0
	change := func(n int) {
		id := fmt.Sprint("pod", n)
		if r.IntN(8) == 0 {
			ix.Withdraw(id, SourceKube)
			delete(names, id)
			return
		}
		names[id] = fmt.Sprint(id, "-", r.IntN(1000))
		ix.Upsert(Workload{ID: id, Namespace: "shop", Name: names[id], Labels: Labels{"tier": "web"}, Source: SourceKube})
	}
	const pods = longList * 5 / 4
	for n := range pods {
		change(n)
	}
	for round := range 300 {
		for range 1 + r.IntN(5) {
			change(r.IntN([]int{8, pods}[r.IntN(2)]))
		}
		states = append(states, state{ix.View(), maps.Clone(names)})
		if l, _ := items(ix.View().labels).Get(workloadList{listKey: listKey{"tier", "web"}}); l.pending != nil {
			deferred++
		}
		if r.IntN(20) > 0 && round < 280 {
			continue
		}
		s := states[max(0, round-r.IntN(3))]
		list := s.view.Labelled("tier", "web")
		if !slices.EqualFunc(list, slices.Sorted(maps.Keys(s.names)), func(w *Workload, id string) bool { return w.ID == id && w.Name == s.names[id] }) {
			t.Fatalf("round %d: the list of %d workloads differs from the %d that have the label", round, len(list), len(s.names))
		}
	}
	if deferred == 0 {
		t.Error("no change was deferred")
	}
}
