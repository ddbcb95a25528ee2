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
	// minJournal is the size in bytes up to which the journal grows even if the snapshot is smaller.
	minJournal = 1 << 20
	// retryShare is the ratio of idle time to writing time after a failure. Each attempt encodes the whole state.
	retryShare = 20
)

// journal decides when a snapshot replaces the stored increments: once they are as large as the last snapshot, so
// that the bytes written stay proportional to the changes.
type journal struct {
	mu        sync.Mutex // held during a write
	remaining int        // bytes left; if there are none, the next write is a snapshot
}

// markDirty schedules a write of the cluster state.
func (c *Member) markDirty() { routine.Wake(c.changed) }

// routineSnapshot stores the cluster's state after it changed, until ctx ends. Stop writes the last changes.
func (c *Member) routineSnapshot(ctx context.Context) error {
	for routine.Wait(ctx, c.changed) && routine.Wait(ctx, aligned.Tick(routine.FlushEvery)) {
		if begin := time.Now(); !c.storeState(false) {
			c.markDirty()
			routine.Sleep(ctx, retryShare*time.Since(begin))
		}
	}
	return nil
}

// acknowledgedWrites lists the stored local writes that the gossip state contains or has superseded.
func (c *Member) acknowledgedWrites() ([]gossip.Record, error) {
	writes, err := c.store.Said()
	return slices.DeleteFunc(writes, func(rec gossip.Record) bool {
		now, known := c.State.Look(rec.Class, rec.Key)
		return !known || now.Time < rec.Time
	}), err
}

// storeState writes the changes of the cluster state, or all of it, and reports whether that succeeded.
func (c *Member) storeState(whole bool) bool {
	c.journal.mu.Lock()
	defer c.journal.mu.Unlock()
	covered, err := c.acknowledgedWrites()
	if err != nil {
		c.log.Error("writes to the cluster not read back", "err", err) // they stay
	}
	var data []byte
	if whole || c.journal.remaining <= 0 {
		if data, err = c.State.Checkpoint(); err == nil {
			err = c.store.PutSnapshot(data, covered)
		}
		c.journal.remaining = max(len(data), minJournal)
	} else {
		if data, err = c.State.Increment(); err == nil {
			err = store.AppendIncrement(c.store, data, covered)
		}
		c.journal.remaining -= len(data)
	}
	if err != nil {
		c.journal.remaining = 0
	}
	c.health.WarnIf("cluster state", err != nil, "the state of other nodes is not stored: %v; it must be fetched again after a restart", err)
	return err == nil
}
