package cluster

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
)

const (
	// gatherKeys is how long changed keys are batched: one change arrives in several messages and should be applied
	// whole.
	gatherKeys = 15 * time.Millisecond
	// refollow is the delay before replicated keys that could not be stored are retried.
	refollow = 2 * time.Second
)

// enqueue queues replicated keys to be followed.
func (c *Member) enqueue(ids ...gossip.ID) {
	if len(ids) == 0 {
		return
	}
	c.mu.Lock()
	for _, id := range ids {
		c.queue[id] = struct{}{}
	}
	c.mu.Unlock()
	routine.Wake(c.queued)
}

// routineReplicatedKeys applies the policies and modes of other nodes until ctx ends.
func (c *Member) routineReplicatedKeys(ctx context.Context) error {
	for wait := gatherKeys; routine.Wait(ctx, c.queued) && routine.Sleep(ctx, wait); {
		c.mu.Lock()
		ids := slices.SortedFunc(maps.Keys(c.queue), desired.CompareIDs)
		clear(c.queue)
		c.mu.Unlock()
		wait = gatherKeys
		now, later := c.splitComplete(ids)
		c.enqueue(later...)
		if !c.follow(ctx, now) {
			c.enqueue(now...)
			wait = refollow
		}
	}
	return nil
}

// follow applies replicated keys and reports whether they could be stored.
func (c *Member) follow(ctx context.Context, ids []gossip.ID) bool {
	if len(ids) == 0 {
		return true
	}
	stored := c.desired.ApplyRemote(ctx, func() (records []gossip.Record) {
		for _, id := range ids {
			switch rec, known := c.State.Look(id.Class, id.Key); {
			case !known:
			case id.Class == gossip.ClassForget:
				c.forget(rec)
			default:
				records = append(records, rec)
			}
		}
		return records
	}, c.refuse)
	c.reportRefused()
	return stored
}
