package observe

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/learned"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
)

// pruneAfter is the number of new services after which jobs are removed before the usual interval has passed.
const pruneAfter = 128

// routinePrune removes the state of ended workloads and of uniquely named jobs until ctx ends.
func (ob *Observer) routinePrune(ctx context.Context) {
	prunedAt := time.Now()
	servicesKept := 0
	_ = routine.Every(ctx, time.Minute, func() {
		if time.Since(prunedAt) < learned.PruneEvery && len(ob.index.Services()) < servicesKept+pruneAfter {
			return
		}
		jobs := ob.Prune()
		if len(jobs) > 0 {
			ob.forgetServices(jobs)
		}
		ob.index.Trim(ob.now())
		prunedAt = time.Now()
		servicesKept = len(ob.index.Services())
	})
}

// forgetServices removes all state of the jobs that nothing refers to any longer.
func (ob *Observer) forgetServices(jobs map[identity.Service]bool) {
	used := ob.usedServices(jobs)
	gone := slices.Collect(maps.Keys(jobs))
	gone = slices.DeleteFunc(gone, func(s identity.Service) bool { return used[s] })
	ob.index.Forget(gone)
	ob.setup.Forget(gone)

	// This includes the services that the index has evicted at its limit.
	unknown := func(s identity.Service) bool { return !used[s] && ob.index.Remembered(s) == nil }
	ob.Baseline.ForgetServices(unknown)
	ob.volumes.forget(unknown)
	ob.markDirty()
}

// usedServices returns the services that have an edge, a mode or a workload, and the jobs that a Kubernetes Service needs.
func (ob *Observer) usedServices(jobs map[identity.Service]bool) map[identity.Service]bool {
	edges := ob.AllEdges().Edges()
	view := ob.index.View()
	used := map[identity.Service]bool{}
	for i := range edges {
		used[edges[i].Client.Service] = true
		used[edges[i].Server.Service] = true
	}
	for s := range ob.desired.Snapshot().Modes.Own {
		used[s] = true
	}
	for namespace, annotated := range ob.desired.Snapshot().Modes.Labels { // a renamed service may depend on them for its mode
		for name := range annotated {
			used[identity.Service{Namespace: namespace, Name: name}] = true
		}
	}
	for _, w := range view.Workloads {
		used[w.Service] = true
	}
	for _, s := range lastBackends(view, jobs) {
		used[s] = true
	}
	return used
}

// lastBackends returns, for each Kubernetes Service, the most recent of the jobs that it selects. Its labels decide who
// may call the Service while it has no pods.
func lastBackends(view *identity.View, jobs map[identity.Service]bool) (out []identity.Service) {
	byNamespace := map[string][]*identity.Remembered{}
	for s := range jobs {
		if r := view.Remembered(s); r != nil {
			byNamespace[s.Namespace] = append(byNamespace[s.Namespace], r)
		}
	}
	for _, list := range byNamespace {
		slices.SortFunc(list, func(a, b *identity.Remembered) int { return b.Last.Compare(a.Last) })
	}
	for _, front := range view.Services {
		for _, r := range byNamespace[front.Namespace] {
			if front.Selects(&identity.Workload{Namespace: r.Namespace, Labels: r.Labels}) {
				out = append(out, r.Service())
				break
			}
		}
	}
	return out
}

func (v *volumes) forget(gone func(identity.Service) bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for name := range v.byService {
		if s, err := identity.ParseService(name); err == nil && gone(s) {
			delete(v.byService, name)
			v.dirty = true
		}
	}
}
