package cluster

import (
	"context"
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
)

// followAll applies all replicated keys, after publishing the policies and modes from before the node joined.
func (c *Member) followAll(ctx context.Context) {
	ids := map[gossip.ID]struct{}{}
	for _, class := range []string{desired.ClassPolicy, desired.ClassMode, gossip.ClassForget} {
		for _, rec := range c.State.List(class) {
			ids[rec.ID()] = struct{}{}
		}
	}
	now := c.desired.Snapshot()
	for s, h := range now.Policies.ByRef {
		if h.From == store.SourceAPI {
			ids[gossip.ID{Class: desired.ClassPolicy, Key: s.StoreKey()}] = struct{}{}
		}
	}
	m := now.Modes
	for s := range m.Own {
		ids[gossip.ID{Class: desired.ClassMode, Key: s.String()}] = struct{}{}
	}
	if m.DefaultSet {
		ids[gossip.ID{Class: desired.ClassMode, Key: desired.AllServices}] = struct{}{}
	}
	list := slices.SortedFunc(maps.Keys(ids), desired.CompareIDs)
	if err := c.seed(list); err != nil {
		c.log.Error("existing local state not sent to the cluster", "err", err)
	}
	if !c.follow(ctx, list) {
		c.enqueue(list...)
	}
}

// firstWrite is the timestamp of state from before the node joined. Any write in the cluster overrides it.
const firstWrite = gossip.Timestamp(1) << 16

// seed publishes stored policies and modes that the cluster lacks. Policies keep the time at which they were
// applied, so the later of two versions wins; modes have no stored time and get the earliest one.
func (c *Member) seed(ids []gossip.ID) error {
	stored, err := c.store.Policies()
	if err != nil {
		return err
	}
	m := c.desired.Snapshot().Modes
	var list []gossip.Record
	for _, id := range ids {
		p, isPolicy := stored[id.Key]
		isPolicy = isPolicy && id.Class == desired.ClassPolicy
		if _, known := c.State.Look(id.Class, id.Key); known && (!isPolicy || p.Time != 0) {
			continue
		}
		rec := gossip.Record{Class: id.Class, Key: id.Key, Node: c.cfg.Node, Time: firstWrite}
		switch {
		case isPolicy:
			rec.Value, rec.Time = []byte(p.Text), gossip.Timestamp(max(p.Applied.UnixMilli(), 1))<<16
			if p.Time != 0 {
				rec.Time, rec.Node = gossip.Timestamp(p.Time), p.Node
			}
		case id.Class == desired.ClassMode:
			mode := m.Setting(state.All)
			if id.Key != desired.AllServices {
				s, err := identity.ParseService(id.Key)
				if err != nil {
					return err
				}
				if state.IsMembership(s) && c.desired.Signing.Verifies() {
					continue // it has no signature
				}
				mode = m.OwnOf(s)
			}
			if mode == nil {
				continue
			}
			rec.Value = []byte(mode.String())
		default:
			continue
		}
		list = append(list, rec)
	}
	return c.State.Put(list...)
}
