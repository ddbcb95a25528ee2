package observe

import (
	"errors"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// Restore loads the learned state. The daemon can work without it, so errors are only logged.
func (ob *Observer) Restore() {
	remembered, err := ob.store.Services()
	if err != nil {
		ob.log.Error("services of former workloads lost", "err", err)
	}
	ob.index.Remember(remembered)
	owners, err := store.FormerOwners(ob.store)
	if err != nil {
		ob.log.Error("former owners of addresses lost", "err", err)
	}
	ob.index.RestoreFormerOwners(owners)
	ob.Load()
	ob.restoreVolumes()
}

// markDirty schedules a write of the learned state.
func (ob *Observer) markDirty() { ob.dirty.Mark() }

// storeLearned runs a review if one is due, shares the changes of the graph with the cluster, and writes all learned
// changes to the store. It reports whether they were written; on failure they stay pending.
func (ob *Observer) storeLearned() bool {
	ob.reviewIfDue()
	ob.review.storing.Lock()
	defer ob.review.storing.Unlock()
	var o store.Observed
	ob.sharing.Lock()
	o.Edges, o.Removed = ob.Graph.Dirty()
	ob.hooks.Cluster.ShareEdges(o.Edges, o.Removed)
	ob.sharing.Unlock()
	o.Known = ob.Baseline.Dirty()
	o.Services, o.Forgotten = ob.index.Changed()
	var former formerStored
	o.Former, former = ob.formerStored.next(ob.index, ob.now())

	if len(o.Edges) > 0 && ob.hooks.Storing != nil {
		ob.hooks.Storing()
	}
	err := store.PutObserved(ob.store, o)
	if err == nil {
		ob.formerStored = former
	} else {
		ob.Graph.Redo(o.Edges, o.Removed)
		ob.Baseline.Redo(o.Known)
		ob.index.Redo(o.Services, o.Forgotten)
	}
	err = errors.Join(err, ob.SaveArchive())
	ob.health.WarnIf("learned", err != nil, "learned calls are not stored: %v", err)
	return err == nil
}

// shareNow passes the changes of the graph to the cluster without waiting for the disk.
func (ob *Observer) shareNow() {
	ob.sharing.Lock()
	defer ob.sharing.Unlock()
	if changed, removed := ob.Graph.Dirty(); len(changed)+len(removed) > 0 {
		ob.hooks.Cluster.ShareEdges(changed, removed)
		ob.Graph.Redo(changed, removed) // Dirty has cleared them, but they are not stored yet
		ob.markDirty()
	}
}
