package dataplane

import (
	"slices"
	"sync"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/dataplane/sources"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// basis is the input from which the sides of a workload were last compiled.
type basis struct {
	set        *policy.Set // nil: never
	generation uint64      // of the view
	compiler   *policy.Compiler
	sides      policy.Sides
	doubted    bool // work them out again, whatever has changed

	proven uint64 // generation of the view from which the sides were worked out without what came before
}

// sides returns the compiled policy of the workload. It recompiles only if the policies changed, an identity change
// can affect the workload, or the sweep asks for verification.
func (w *Workload) sides(g *nsHandle, set *policy.Set, view *identity.View, me *identity.Workload) policy.Sides {
	b := &g.basis
	if u := w.untouched.Load(); u != nil && u.set == b.set && u.from <= b.generation && b.generation < u.until.Generation && u.until.Generation <= view.Generation {
		b.generation = u.until.Generation
		b.compiler.Skip(u.until)
	}
	if b.set == set && b.proven == view.Generation {
		b.doubted = false // the same would come of it
	}
	touched := b.set != set || w.dp.affected.since(set, view, b.generation).Includes(me)
	if !touched && !b.doubted {
		b.generation = view.Generation
		b.compiler.Skip(view)
		return b.sides
	}
	compiler, proven := b.compiler, b.proven
	if compiler == nil || b.doubted {
		compiler, proven = &policy.Compiler{}, view.Generation
	}
	sides, _ := compiler.Sides(set, view, me)
	if !touched && sides.Equal(b.sides) {
		b.doubted, b.generation, b.proven = false, view.Generation, proven
		b.compiler.Skip(view)
		return b.sides // these share what they hold with what is active
	}
	if !touched {
		w.log.Error("rules were out of date", "reason", "an incremental update missed this workload; the periodic check repaired it")
	}
	*b = basis{set: set, generation: view.Generation, compiler: compiler, sides: sides, proven: proven}
	return sides
}

// untouched records that no identity change between two views affects a workload, so its goroutine need not wake.
type untouched struct {
	set   *policy.Set
	from  uint64 // generation of a view
	until *identity.View
}

// followed is the generation of the index up to which affected workloads have been notified.
type followed struct {
	mu         sync.Mutex
	generation uint64
}

// concerned returns the workloads affected by identity changes since a generation, or since the last call if that is
// earlier. The others are marked as untouched.
func (dp *Manager) concerned(since uint64) []*Workload {
	dp.syncSharedAddresses()
	all := dp.Workloads()
	if len(all) == 0 {
		return nil
	}
	dp.followed.mu.Lock()
	defer dp.followed.mu.Unlock()
	state := dp.desired.Snapshot()
	view, set := dp.index.View(), state.Policies.Set
	since = min(since, dp.followed.generation)
	touched := dp.affected.since(set, view, since)
	guards := dp.protector.Affected(view, state, since)
	dp.followed.generation = view.Generation
	return slices.DeleteFunc(all, func(w *Workload) bool {
		me := view.Workload(w.id)
		if me == nil || state.SetOf(w.id) != set || touched.Includes(me) || guards && !state.Enforces(me) || sources.Shares(set, view, me) {
			return false
		}
		next := &untouched{set, since, view}
		if u := w.untouched.Load(); u != nil && u.set == set && u.until.Generation >= since {
			next.from = min(u.from, since)
		}
		w.untouched.Store(next)
		return true
	})
}

// affected caches the set of workloads that the latest change can affect, because all local workloads need it.
type affected struct {
	mu       sync.Mutex
	set      *policy.Set
	from, to uint64 // generations of views
	answer   *policy.Affected
}

func (a *affected) since(set *policy.Set, view *identity.View, from uint64) *policy.Affected {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.answer == nil || a.set != set || a.from != from || a.to != view.Generation {
		a.set, a.from, a.to = set, from, view.Generation
		a.answer = set.Affected(view, view.Since(from))
	}
	return a.answer
}
