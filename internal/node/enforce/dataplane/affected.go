package dataplane

import (
	"math/rand/v2"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/sources"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// verifyEvery is the shortest interval at which the sides of a workload are compared with a full compilation.
const verifyEvery = 30 * time.Minute

// changeTracker has the state with which identity changes are applied incrementally.
type changeTracker struct {
	compilers *policy.Pool
	affected  affected
	followed  followed
	resolvers backendCache
}

// basis is the input from which the sides of a workload were last compiled.
type basis struct {
	mu         sync.Mutex
	set        *policy.Set // nil: never
	compiled   *policy.Set // set without the addresses that the node denies
	generation uint64      // of the view
	compiler   *policy.Compiler
	sides      policy.Sides
	verifyAt   time.Time // zero: not scheduled
}

// sides returns the compiled policy of the workload. It updates it only if the policies changed or an identity change
// can affect the workload. compiled is the part of set that the workload's own rules enforce.
func (w *workload) sides(g *nsHandle, set, compiled *policy.Set, view *identity.View, me *identity.Workload) policy.Sides {
	b := &g.basis
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.compiler == nil {
		b.compiler = w.dp.changes.compilers.Compiler()
		w.basis.Store(b)
	}
	b.skip(w.untouched.Load())
	samePolicies := b.set == set && b.compiled == compiled
	if samePolicies && view.Generation < b.generation {
		return b.sides // the sides are the same in all skipped views
	}
	if !samePolicies || w.dp.changes.affected.since(set, view, b.generation).Includes(me) {
		b.sides, _ = b.compiler.Sides(compiled, view, me)
	} else {
		b.compiler.Skip(view)
	}
	b.set = set
	b.compiled = compiled
	b.generation = view.Generation
	return b.sides
}

// skip advances to a later view with the same sides, which releases the memory of the earlier one. u may be nil.
func (b *basis) skip(u *untouched) {
	if u != nil && u.set == b.set && u.from <= b.generation && b.generation < u.until.Generation {
		b.generation = u.until.Generation
		b.compiler.Skip(u.until)
	}
}

// verifySides occasionally checks that no incremental update was missed. If one was, the next reconcile starts over.
func (w *workload) verifySides(g *nsHandle, now time.Time) {
	b := &g.basis
	b.mu.Lock()
	defer b.mu.Unlock()
	if now.Before(b.verifyAt) || b.compiler == nil {
		return
	}
	if !b.verifyAt.IsZero() { // the first call only schedules the check
		if correct := b.compiler.Verify(); !correct {
			w.log.Error("rules were out of date", "reason", "an incremental update missed this workload; the periodic check repaired it")
			b.set = nil
		}
	}
	b.verifyAt = now.Add(verifyEvery + rand.N(verifyEvery)) // so that workloads are not due together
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

// affectedWorkloads returns the workloads affected by identity changes since a generation, or since the last call if that is
// earlier. It omits those that have applied the changes already, and marks the unaffected ones as untouched.
func (dp *Manager) affectedWorkloads(since uint64) []*workload {
	dp.syncSharedAddresses()
	all := dp.all()
	if len(all) == 0 {
		return nil
	}
	dp.changes.followed.mu.Lock()
	defer dp.changes.followed.mu.Unlock()
	state := dp.desired.Snapshot()
	view := dp.index.View()
	set := state.Policies.Set
	since = min(since, dp.changes.followed.generation)
	touched := dp.changes.affected.since(set, view, since)
	protectionChanged := dp.protector.Affected(view, state, since)
	dp.changes.followed.generation = view.Generation
	now := time.Now()
	out := all[:0] // all is a copy, so its memory can be reused
	for _, w := range all {
		me := view.Workload(w.id)
		switch {
		case me == nil || state.SetOf(w.id) != set || sources.Shares(set, view, me): // touched does not cover these
			out = append(out, w)
		case protectionChanged && !state.Enforces(me):
			out = append(out, w)
		case w.hasOtherMode(state.ModeOf(resolve.PodPeer(me))), w.hasOtherDNS(view, me), w.hasOtherClients(state, view, me):
			out = append(out, w)
		case w.deniedPeers.anyTaken(dp.index, now), w.countedPeers.anyReplaced(view, now), w.held.Holding(), w.hasOtherRefusals(state, view):
			out = append(out, w)
		case touched.Includes(me):
			if !w.hasApplied(view) { // a reconcile for an earlier change often includes this one
				out = append(out, w)
			}
		default:
			w.markUntouched(&untouched{set, since, view})
		}
	}
	return out
}

// hasApplied reports whether the active rules were computed from a view or a later one.
func (w *workload) hasApplied(view *identity.View) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.inputs != nil && w.inputs.generation >= view.Generation
}

// markUntouched stores next, joined with the previous record if there is no gap between them.
func (w *workload) markUntouched(next *untouched) {
	if u := w.untouched.Load(); u != nil && u.set == next.set && u.until.Generation >= next.from {
		next.from = min(u.from, next.from)
	}
	w.untouched.Store(next)
	if b := w.basis.Load(); b != nil && b.mu.TryLock() { // otherwise the next change does it
		b.skip(next)
		b.mu.Unlock()
	}
}

// maxAffected limits the results that affected keeps.
const maxAffected = 4

// affected caches the sets of workloads that the latest changes can affect, because all local workloads need them.
// When changes follow each other closely, the workloads start from different views.
type affected struct {
	mu      sync.Mutex
	set     *policy.Set
	to      uint64                      // generation of the latest view
	results map[uint64]*policy.Affected // by generation of the earlier view
}

// since returns the workloads that the changes between the generation from and view can affect.
func (a *affected) since(set *policy.Set, view *identity.View, from uint64) *policy.Affected {
	a.mu.Lock()
	defer a.mu.Unlock()
	same := a.set == set && a.to == view.Generation
	if same && a.results[from] != nil {
		return a.results[from]
	}
	if !same || len(a.results) == maxAffected {
		a.set = set
		a.to = view.Generation
		a.results = map[uint64]*policy.Affected{}
	}
	a.results[from] = set.Affected(view, view.Since(from))
	return a.results[from]
}
