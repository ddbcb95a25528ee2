package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
)

// Releases up to v0.7.0 send the keys of a change one by one, and publish a list of them. While such a node is a member,
// this node waits for the listed keys as that release does. This file can go with gossip protocol 1.

const (
	// classChange is the class of those lists: node → list of writeTime.
	classChange = "change"
	// legacyGather is how long keys are batched, because they may precede their list.
	legacyGather = 15 * time.Millisecond
	// legacyWait limits the wait, because the writer may have died before it sent all keys.
	legacyWait = 2 * time.Second
)

// hasLegacyMember reports whether a live member cannot read bundles.
func (c *Member) hasLegacyMember() bool { return c.Protocol() == 1 }

// legacyChanges has the time of each writer's last list that needs no more waiting.
type legacyChanges map[string]gossip.Timestamp

// await returns when the listed keys have arrived, or after a time limit.
func (done legacyChanges) await(ctx context.Context, state *gossip.State) {
	deadline := time.Now().Add(legacyWait)
	for waiting := true; waiting && routine.Sleep(ctx, legacyGather); {
		waiting = false
		for _, list := range state.List(classChange) {
			if done[list.Key] == list.Time || arrived(state, list) || time.Now().After(deadline) {
				done[list.Key] = list.Time
			} else {
				waiting = true
			}
		}
	}
}

// arrived reports whether the writes of a list, or later ones, have been received. An unreadable list delays nothing.
func arrived(state *gossip.State, list gossip.Record) bool {
	missing := func(w writeTime) bool {
		rec, known := state.Look(w.Class, w.Key)
		return !known || rec.Time < gossip.Timestamp(w.Time)
	}
	var writes []writeTime
	return compact.Unmarshal(list.Value, &writes) != nil || !slices.ContainsFunc(writes, missing)
}
