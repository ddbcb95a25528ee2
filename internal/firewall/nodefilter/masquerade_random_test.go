//go:build !race

package nodefilter

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/testseed"
)

// TestMasqueradeLayout checks that each workload allows exactly its own clients after every transaction, and also for
// packets that are evaluated during one.
func TestMasqueradeLayout(t *testing.T) {
	next := randomIngress(rand.New(rand.NewPCG(testseed.Get(t), 1)), 4)
	l := newMasqueradeLayout(masqueradeTable(MasqueradeTable))
	model, active, used := newTableModel(l.table), map[int]*masqueradedClients{}, map[planStep]bool{}
	for range 150 {
		n, spec, runs := next()
		before, after := active[n], noMasqueradedClients()
		if runs {
			after = masqueraded(spec)
		}
		plan := l.put(fmt.Sprint(n), after)
		if runs {
			after = l.workloads[fmt.Sprint(n)].clients
		}
		delete(active, n)
		for step := range planSteps {
			if len(plan.steps[step]) == 0 {
				continue
			}
			only := &masqueradePlan{}
			only.steps[step], used[step] = plan.steps[step], true
			previous := model
			model = model.commit(t, slices.Concat(transactionsOf([]*masqueradePlan{only})...))
			unchanged := slices.Collect(maps.Values(active))
			if step < stepApply && before != nil {
				unchanged = append(unchanged, before)
			} else if step > stepApply && runs {
				unchanged = append(unchanged, after)
			}
			for _, c := range unchanged {
				wantClients(t, fmt.Sprint("step ", step), c, previous, model)
			}
		}
		if runs {
			active[n] = after
			wantClients(t, "result", after, model, model)
		}
		if fresh := newTableModel(l.table).commit(t, l.contents()); !maps.EqualFunc(fresh, model, maps.Equal) {
			t.Fatal("a new table differs from the updated one")
		}
	}
	if len(used) != int(planSteps) {
		t.Errorf("only the steps %v occurred", used)
	}
}
