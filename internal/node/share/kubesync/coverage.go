package kubesync

import (
	"context"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
)

// coveragePoll is the interval at which the first lists are checked for completion.
const coveragePoll = 100 * time.Millisecond

// restoreCoverage reports to the dataplane whether the cached objects were a complete view.
func (k *API) restoreCoverage() error {
	err := store.ReadValue(k.store, store.PartialCache, &k.partialCache)
	empty := k.index.Count(identity.SourceKube)+len(k.objects) == 0
	if err != nil || k.partialCache || empty {
		k.setCoverage(dataplane.Partial)
	} else {
		k.setCoverage(dataplane.Stale)
	}
	return err
}

// setCoverage reports the coverage to the readers of the view and to the dataplane.
func (k *API) setCoverage(c dataplane.Coverage) {
	k.index.SetPartial(c == dataplane.Partial)
	k.dataplane.SetCoverage(c)
}

// routineCoverage ends when the view is complete.
func (k *API) routineCoverage(ctx context.Context) {
	for {
		complete := k.updateCoverage()
		if complete || !routine.Sleep(ctx, coveragePoll) {
			return
		}
	}
}

// updateCoverage reports whether the view is complete, and notifies the dataplane if so. If the API server is
// unreachable, a cache that was complete when it was stored counts as a complete view.
func (k *API) updateCoverage() bool {
	s := k.source.Status()
	k.mu.Lock()
	complete := s.Synced && len(k.policies) == 0 && !k.applying
	k.mu.Unlock()
	if k.dataplane.Coverage() == dataplane.Partial {
		for _, kind := range []live.Kind{live.Pods, live.Namespaces, live.Services} {
			complete = complete && k.source.Listed(kind)
		}
	} else if s.Asked && !s.Reached {
		complete = true
	}
	if complete {
		k.setCoverage(dataplane.Complete)
	}
	return complete
}

// putObjects writes objects to the cache. The partial mark is set before objects are written and cleared afterwards, so
// that a crash never leaves an incomplete cache that is marked as complete.
func (k *API) putObjects(objects map[string][]byte, partial bool) error {
	if partial {
		if err := k.markCache(true); err != nil {
			return err
		}
	}
	if len(objects) > 0 {
		if err := k.store.PutObjects(objects); err != nil {
			return err
		}
	}
	return k.markCache(partial)
}

// markCache stores whether the cache is partial, if that has changed.
func (k *API) markCache(partial bool) error {
	if partial == k.partialCache {
		return nil
	}
	err := store.PutValue(k.store, store.PartialCache, partial)
	if err == nil {
		k.partialCache = partial
	}
	return err
}
