package observe

import (
	"errors"
	"fmt"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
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
	edges, known, err := ob.store.Learned()
	if err != nil {
		ob.log.Error("learned edges lost", "err", err)
	}
	ob.Graph.Restore(edges)
	ob.Baseline.Restore(known)
	archived, err := store.Archive(ob.store)
	if err := errors.Join(err, ob.Archive.Restore(archived)); err != nil {
		ob.log.Error("archived edges lost", "err", err)
	}
	ob.restoreVolumes()
}

// markDirty schedules a write of the learned state.
func (ob *Observer) markDirty() { ob.dirty.Mark() }

// formerKept is how long former owners of addresses are stored: the kernel sets report peers for that long.
const formerKept = 5 * time.Minute

// storeFormer writes the recent owners of addresses if they changed.
func (ob *Observer) storeFormer() error {
	list, added := ob.index.FormerOwners(ob.now().Add(-formerKept))
	if added == ob.formerStored {
		return nil
	}
	err := store.PutFormerOwners(ob.store, list)
	if err == nil {
		ob.formerStored = added
	}
	return err
}

// storeLearned writes the changes of the graph and the baseline. On failure they stay pending.
func (ob *Observer) storeLearned() bool {
	ob.reviewIfDue()
	ob.review.storing.Lock()
	defer ob.review.storing.Unlock()
	ob.sharing.Lock()
	changed, removed := ob.Graph.Dirty()
	ob.hooks.Cluster.ShareEdges(changed, removed)
	ob.sharing.Unlock()
	known := ob.Baseline.Dirty()
	err := errors.Join(ob.storeServices(), ob.storeFormer(), ob.store.PutLearned(changed, removed, known),
		ob.Archive.Save(func(entries map[string][]byte) error { return store.PutArchive(ob.store, entries) }))
	if err != nil {
		ob.Graph.Redo(changed, removed)
		ob.Baseline.Redo(known)
		ob.health.Warn("learned", fmt.Sprintf("learned edges are not stored: %v", err))
		return false
	}
	ob.health.Warn("learned", "")
	return true
}

// shareNow passes the changes of the graph to the cluster without waiting for the disk.
func (ob *Observer) shareNow() {
	ob.sharing.Lock()
	defer ob.sharing.Unlock()
	if changed, removed := ob.Graph.Dirty(); len(changed)+len(removed) > 0 {
		ob.hooks.Cluster.ShareEdges(changed, removed)
		ob.Graph.Redo(changed, removed)
		ob.markDirty()
	}
}

func (ob *Observer) storeServices() error {
	changed, forgotten := ob.index.Changed()
	err := ob.store.PutServices(changed, forgotten)
	if err != nil {
		ob.index.Redo(changed, forgotten)
	}
	return err
}
