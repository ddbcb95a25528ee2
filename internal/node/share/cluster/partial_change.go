package cluster

import (
	"fmt"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
)

// The keys of one change reach other nodes one by one, and a mode applied before its policies would cut allowed
// connections. A node therefore also publishes the list of parts, and receivers wait a limited time for all of them.

const (
	// classChange is the class of these replicated keys: node → list of writeTime.
	classChange = "change"
	// maxGrouped limits the parts of a change that receivers apply together. A list of 10,000 parts takes half a MiB.
	maxGrouped = 10_000
	// partialWait limits how long parts wait for the others.
	partialWait = 2 * time.Second
)

// partialChange is a change of another node that has not arrived completely.
type partialChange struct {
	parts []writeTime
	since time.Time
}

// partialChanges has the incomplete changes of other nodes. Only routineReplicatedKeys uses it.
type partialChanges struct {
	reporter
	byWriter map[string]partialChange
}

// groupWrites drafts the record that lists the parts of a change. It returns false if none is needed.
func (c *Member) groupWrites(list []gossip.Record) (gossip.Record, bool, error) {
	if len(list) > maxGrouped { // a late lineage only delays a merge
		list = slices.DeleteFunc(slices.Clone(list), func(rec gossip.Record) bool { return rec.Class == desired.ClassLineage })
	}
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

// splitComplete separates keys that can be applied now from parts of incomplete changes. It first records the changes that
// ids announce, and drops those that have arrived or waited too long.
func (p *partialChanges) splitComplete(state *gossip.State, ids []gossip.ID) (now, later []gossip.ID) {
	for _, id := range ids {
		if id.Class == classChange {
			p.note(state, id)
		}
	}
	incomplete := map[gossip.ID]bool{}
	for node, o := range p.byWriter {
		if arrived(state, o.parts) || time.Since(o.since) > partialWait {
			delete(p.byWriter, node)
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

// note records the parts of the latest change of a node.
func (p *partialChanges) note(state *gossip.State, id gossip.ID) {
	rec, known := state.Get(id.Class, id.Key)
	if !known {
		return
	}
	var parts []writeTime
	if err := compact.Unmarshal(rec.Value, &parts); err != nil || len(parts) > maxGrouped {
		reason := fmt.Sprintf("its latest change is not readable: %v", err)
		p.clusterAlarm(gossip.Alarm{Node: rec.Node, Kind: gossip.AlarmMalformed, What: reason})
		return
	}
	p.byWriter[id.Key] = partialChange{parts, time.Now()}
}

// arrived reports whether the writes, or later ones, have been received.
func arrived(state *gossip.State, list []writeTime) bool {
	for _, w := range list {
		if rec, known := state.Look(w.Class, w.Key); !known || rec.Time < gossip.Timestamp(w.Time) {
			return false
		}
	}
	return true
}
