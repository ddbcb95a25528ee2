package cluster

import (
	"fmt"
	"time"

	"github.com/bulkhead-firewall/bulkhead/gossip"
)

// The keys of one change reach other nodes one by one, and a mode applied before its policies would cut allowed
// connections. A node therefore also publishes the list of parts, and receivers wait a limited time for all of them.

const (
	// classChange is the class of these replicated keys: node → list of writeTime.
	classChange = "change"
	// maxGrouped limits the parts of a change that is kept whole: 10,000 have half a MiB.
	maxGrouped = 10_000
	// partialWait limits how long parts wait for the others.
	partialWait = 2 * time.Second
)

// partialChange is a change of another node that has not arrived completely.
type partialChange struct {
	parts []writeTime
	since time.Time
}

// groupWrites drafts the record that lists the parts of a change. It returns false if none is needed.
func (c *Member) groupWrites(list []gossip.Record) (gossip.Record, bool, error) {
	if len(list) < 2 || len(list) > maxGrouped {
		return gossip.Record{}, false, nil
	}
	value, err := compact.Marshal(writesOf(list))
	if err != nil {
		return gossip.Record{}, false, err
	}
	rec, err := c.State.Draft(classChange, c.cfg.Node, value)
	return rec, err == nil, err
}

// splitComplete separates keys that can be applied now from parts of incomplete changes. Only one goroutine calls
// it.
func (c *Member) splitComplete(ids []gossip.ID) (now, later []gossip.ID) {
	for _, id := range ids {
		if id.Class == classChange {
			c.notePartialChange(id)
		}
	}
	incomplete := map[gossip.ID]bool{}
	for node, o := range c.partial {
		if c.arrived(o.parts) || time.Since(o.since) > partialWait {
			delete(c.partial, node)
			continue
		}
		for _, w := range o.parts {
			incomplete[gossip.ID{Class: w.Class, Key: w.Key}] = true
		}
	}
	for _, id := range ids {
		if incomplete[id] {
			later = append(later, id)
		} else {
			now = append(now, id)
		}
	}
	return now, later
}

// notePartialChange records the parts of the latest change of a node.
func (c *Member) notePartialChange(id gossip.ID) {
	rec, known := c.State.Get(id.Class, id.Key)
	if !known {
		return
	}
	var parts []writeTime
	if err := compact.Unmarshal(rec.Value, &parts); err != nil || len(parts) > maxGrouped {
		c.clusterAlarm(gossip.Alarm{Node: rec.Node, Kind: gossip.AlarmMalformed, What: fmt.Sprintf("its latest change is not readable: %v", err)})
		return
	}
	c.partial[id.Key] = partialChange{parts, time.Now()}
}

// arrived reports whether the writes, or later ones, have been received.
func (c *Member) arrived(list []writeTime) bool {
	for _, w := range list {
		if rec, known := c.State.Look(w.Class, w.Key); !known || rec.Time < gossip.Timestamp(w.Time) {
			return false
		}
	}
	return true
}
