package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/gossip"
)

const (
	// snapshotDelay is how long changes of the cluster's state gather before they are written.
	snapshotDelay = 300 * time.Millisecond
	// snapshotShare is the ratio of idle time to writing time. The state of a large cluster has tens of MiB.
	snapshotShare = 20
)

// markDirty schedules a write of the cluster state.
func (c *Member) markDirty() {
	select {
	case c.changed <- struct{}{}:
	default:
	}
}

// routineSnapshot stores the cluster's state after it changed, until ctx ends.
func (c *Member) routineSnapshot(ctx context.Context) error {
	rest := snapshotDelay
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-c.changed:
		}
		select {
		case <-ctx.Done():
			return nil // Stop writes it
		case <-time.After(rest):
		}
		begin := time.Now()
		if !c.storeSnapshot() {
			c.markDirty()
		}
		rest = max(snapshotDelay, snapshotShare*time.Since(begin))
	}
}

// acknowledgedWrites lists the stored local writes that the gossip state contains or has superseded.
func (c *Member) acknowledgedWrites() ([]gossip.Record, error) {
	writes, err := c.store.Said()
	return slices.DeleteFunc(writes, func(rec gossip.Record) bool {
		now, known := c.State.Look(rec.Class, rec.Key)
		return !known || now.Time < rec.Time
	}), err
}

// storeSnapshot writes the cluster state and reports whether that succeeded.
func (c *Member) storeSnapshot() bool {
	covered, err := c.acknowledgedWrites()
	if err != nil {
		c.log.Error("writes to the cluster not read back", "err", err) // they stay
	}
	data, err := c.State.Snapshot()
	if err == nil {
		err = c.store.PutSnapshot(data, covered)
	}
	text := ""
	if err != nil {
		text = fmt.Sprintf("the state of other nodes is not stored: %v; it must be fetched again after a restart", err)
	}
	c.health.Warn("cluster state", text)
	return err == nil
}
