package cluster

import (
	"context"
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// followAll applies all replicated keys, after publishing the policies and modes from before the node joined.
func (c *Member) followAll(ctx context.Context) {
	ids := map[gossip.ID]struct{}{}
	for _, class := range []string{
		desired.ClassPolicy, desired.ClassLineage, desired.ClassMode, desired.ClassSwitch, desired.ClassNumber, gossip.ClassForget,
	} {
		for _, rec := range c.State.List(class) {
			ids[rec.ID()] = struct{}{}
		}
	}
	local := c.desired.Snapshot()
	for ref, p := range local.Policies.ByRef {
		if p.From == store.SourceAPI {
			ids[gossip.ID{Class: desired.ClassPolicy, Key: ref.StoreKey()}] = struct{}{}
		}
	}
	for _, s := range state.Keys(local.Modes) {
		ids[gossip.ID{Class: desired.ClassMode, Key: state.KeyName(s)}] = struct{}{}
	}
	list := slices.SortedFunc(maps.Keys(ids), desired.CompareIDs)
	if err := c.seed(list); err != nil {
		c.log.Error("existing local state not sent to the cluster", "err", err)
	}

	// Whether the state of a later member conflicts depends on the local workloads, which are not restored yet.
	c.queue.add(list...)
	c.follow(ctx, c.desired.BroughtLater)
	c.desired.AnnounceNumber()
}

// seed publishes stored policies and modes that the cluster lacks. Those from before the node joined get an early
// timestamp, so that they replace nothing that was written in the cluster.
func (c *Member) seed(ids []gossip.ID) error {
	stored, err := c.store.Policies()
	if err != nil {
		return err
	}
	list := c.desired.SeedModes(c.State, c.desired.BroughtTime())
	for _, id := range ids {
		p, isStored := stored[id.Key]
		if !isStored || id.Class != desired.ClassPolicy {
			continue
		}
		if _, known := c.State.Look(id.Class, id.Key); known {
			continue
		}
		rec := gossip.Record{Class: id.Class, Key: id.Key, Node: c.cfg.Node, Value: []byte(p.Text)}
		rec.Time = c.desired.BroughtTime()
		if p.Time != 0 { // the gossip state has lost it, so repeat the original write
			rec.Time = gossip.Timestamp(p.Time)
			rec.Node = p.Node
		}
		list = append(list, rec)
	}
	return c.State.Put(list...)
}
