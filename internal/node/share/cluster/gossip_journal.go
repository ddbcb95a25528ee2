package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/aligned"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

const (
	// minGossipJournal is the size in bytes up to which the gossip journal grows even if the snapshot is smaller.
	minGossipJournal = 1 << 20
	// retryShare is the ratio of idle time to writing time after a failure. Each attempt encodes the whole state.
	retryShare = 20
)

// gossipJournal stores the gossip state. A snapshot replaces the stored increments once they are as large as the last
// snapshot, so that the bytes written stay proportional to the changes.
type gossipJournal struct {
	reporter
	store *store.Store
	dirty chan struct{} // size 1: the state has unsaved changes

	mu        sync.Mutex // held during a write
	remaining int        // how many more bytes of increments may be written before the next snapshot
}

// markDirty schedules a write of the cluster state.
func (j *gossipJournal) markDirty() { routine.Wake(j.dirty) }

// run stores the cluster's state after it changed, until ctx ends. Stop writes the last changes.
func (j *gossipJournal) run(ctx context.Context, state *gossip.State) error {
	for routine.Wait(ctx, j.dirty) && routine.Wait(ctx, aligned.Tick(routine.FlushEvery)) {
		begin := time.Now()
		written := j.write(state, false)
		if !written {
			j.markDirty()
			routine.Sleep(ctx, retryShare*time.Since(begin))
		}
	}
	return nil
}

// acknowledgedWrites lists the stored local writes that the gossip state contains or has superseded.
func (j *gossipJournal) acknowledgedWrites(state *gossip.State) ([]gossip.Record, error) {
	writes, err := j.store.Said()
	writes = slices.DeleteFunc(writes, func(rec gossip.Record) bool {
		current, known := state.Look(rec.Class, rec.Key)
		return !known || current.Time < rec.Time
	})
	return writes, err
}

// write writes the changes of the cluster state, or all of it, and reports whether that succeeded.
func (j *gossipJournal) write(state *gossip.State, whole bool) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	covered, err := j.acknowledgedWrites(state)
	if err != nil {
		j.log.Error("writes to the cluster not read back", "err", err) // they remain in the store until a later write
	}
	var data []byte
	if whole || j.remaining <= 0 {
		if data, err = state.Checkpoint(); err == nil {
			err = j.store.PutSnapshot(data, covered)
		}
		j.remaining = max(len(data), minGossipJournal)
	} else {
		if data, err = state.Increment(); err == nil {
			err = store.AppendIncrement(j.store, data, covered)
		}
		j.remaining -= len(data)
	}
	if err != nil {
		j.remaining = 0 // the next increment would lack these changes, so write a snapshot
	}
	j.health.WarnIf("cluster state", err != nil,
		"the state of other nodes is not stored: %v; it must be fetched again after a restart", err)
	return err == nil
}
