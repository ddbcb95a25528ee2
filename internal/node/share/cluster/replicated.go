package cluster

import (
	"fmt"
	"time"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
)

// Policies, modes and forgotten nodes are replicated keys. A local change is prepared, committed with its records,
// published and applied; other nodes apply it as a plan of their own (follow.go). Records stay in the store with
// their timestamps until a stored snapshot contains them, so a crash loses no acknowledged write, and no part of a
// received change.

// ReplicatedKeys returns the replicated keys, or nil on a single node.
func (c *Member) ReplicatedKeys() *gossip.State {
	if c == nil || c.Cluster == nil {
		return nil
	}
	return c.State
}

// Prepare returns the records that replicate a plan, or nil if there are none.
func (c *Member) Prepare(p *desired.Plan) ([]gossip.Record, error) {
	if c == nil || p.Remote {
		return nil, nil
	}
	c.queue.add(c.desired.KeptKeys()...) // the plan may end their conflicts
	return p.Draft(c.State)
}

// Publish publishes prepared records.
func (c *Member) Publish(list []gossip.Record) {
	if c == nil || len(list) == 0 {
		return
	}
	err := c.State.Put(list...)
	c.health.WarnIf("cluster registers", err != nil, "cannot send a local change to other nodes: %v", err)
	c.gossipJournal.markDirty()
	c.queue.add(c.refusals.waiting(list)...)
	for _, rec := range list {
		c.refusals.note(rec, nil) // this node can always apply its own writes
	}
	c.refusals.report()
	c.push(list)
	c.measure(list, time.Now())
}

// replay publishes stored records again, in case a crash prevented it.
func (c *Member) replay() error {
	list, err := c.store.Said()
	if err != nil {
		return fmt.Errorf("changes that were not sent to the cluster yet: %w", err)
	}
	return c.State.Put(list...)
}
