package cluster

import (
	"context"
	"maps"
	"slices"
	"sync"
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

// keyQueue has the replicated keys that have yet to be applied.
type keyQueue struct {
	filled chan struct{} // size 1: keys were added

	mu  sync.Mutex
	ids map[gossip.ID]struct{}
}

func newKeyQueue() *keyQueue {
	return &keyQueue{filled: make(chan struct{}, 1), ids: map[gossip.ID]struct{}{}}
}

func (q *keyQueue) add(ids ...gossip.ID) {
	if len(ids) == 0 {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, id := range ids {
		q.ids[id] = struct{}{}
	}
	routine.Wake(q.filled)
}

// take empties the queue and returns its keys, sorted.
func (q *keyQueue) take() []gossip.ID {
	q.mu.Lock()
	defer q.mu.Unlock()
	ids := slices.SortedFunc(maps.Keys(q.ids), desired.CompareIDs)
	clear(q.ids)
	return ids
}

// routineReplicatedKeys applies the policies and modes of other nodes until ctx ends.
func (c *Member) routineReplicatedKeys(ctx context.Context) error {
	wait := gatherKeys
	for routine.Wait(ctx, c.queue.filled) && routine.Sleep(ctx, wait) {
		wait = gatherKeys
		complete, incomplete := c.partial.splitComplete(c.State, c.queue.take())
		c.queue.add(incomplete...)
		stored := c.follow(ctx, complete)
		if !stored {
			c.queue.add(complete...)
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
	// read returns the records for the desired state. It applies those about forgotten nodes itself.
	read := func() (records []gossip.Record) {
		for _, id := range ids {
			rec, known := c.State.Look(id.Class, id.Key)
			if !known {
				continue
			}
			if id.Class == gossip.ClassForget {
				c.forget(rec)
			} else {
				records = append(records, rec)
			}
		}
		return records
	}
	stored := c.desired.ApplyRemote(ctx, read, c.refusals.note)
	c.refusals.report()
	return stored
}
