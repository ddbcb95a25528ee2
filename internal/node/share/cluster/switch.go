package cluster

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/rpc"
)

// maskDelay is how long a node waits before it writes missing masks (see [desired.Masks]). The node that changed the
// emergency switch normally writes them, and its records should have time to arrive.
const maskDelay = time.Second

func isSwitch(rec gossip.Record) bool { return rec.ID() == desired.SwitchID }

// push sends records to all members over TCP if they change the emergency switch or a quarantine, or if a broadcast would not arrive.
func (c *Member) push(list []gossip.Record) {
	urgent := slices.ContainsFunc(list, isSwitch) || slices.ContainsFunc(list, desired.IsUrgent)
	if !urgent && !c.UDPBlocked() && !c.hasLegacyMember() {
		return
	}
	nodes := c.others(gossip.Alive)
	c.tasks.Go(func() {
		rpc.Each(nodes, func(_ int, node string) {
			if err := c.Push(c.life, node, list); err != nil {
				c.log.Debug("a change was not pushed", "node", node, "err", err)
			}
		})
	})
}

// noteModes wakes routineSwitch if any of the changed keys is a mode or the switch.
func (c *Member) noteModes(ids []gossip.ID) {
	if slices.ContainsFunc(ids, func(id gossip.ID) bool { return id == desired.SwitchID || id.Class == desired.ClassMode }) {
		routine.Wake(c.modesChanged)
	}
}

// routineSwitch applies the emergency switch when another node turns it on, until ctx ends. It is separate from
// routineReplicatedKeys, which waits for other changes and for the store.
func (c *Member) routineSwitch(ctx context.Context) error {
	mask := time.After(maskDelay) // nil while no write of the masks is scheduled
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-c.modesChanged:
			c.desired.FollowSwitch(ctx)
			if mask == nil {
				mask = time.After(maskDelay + rand.N(maskDelay))
			}
		case <-mask:
			mask = nil
			c.writeMasks()
		}
	}
}

// writeMasks brings the masks in line with the emergency switch. The node that changed the switch could do that only
// for the mode records that it had received.
func (c *Member) writeMasks() {
	list := desired.Masks(c.State, nil)
	if len(list) == 0 {
		return
	}
	if err := c.State.Put(list...); err != nil {
		c.log.Warn("nodes of earlier releases may not follow the emergency switch", "err", err)
	}
	c.gossipJournal.markDirty()
	c.push(list)
	for _, rec := range list {
		c.queue.add(rec.ID())
	}
}

// warnIfUDPBlocked sets a warning while other nodes respond only over TCP.
func (c *Member) warnIfUDPBlocked() {
	c.health.WarnIf("cluster udp", c.UDPBlocked(),
		"other nodes answer on TCP port %d but not on UDP port %[1]d, so changes and new workloads reach them late; "+
			"allow UDP port %[1]d between all nodes in the firewall or security group", c.settings.Bind.Port())
}

// DefaultMode returns the replicated records of the default mode and the emergency switch, where they exist.
func (c *Member) DefaultMode() (out []gossip.Record) {
	if c == nil {
		return nil
	}
	for _, id := range []gossip.ID{desired.SwitchID, {Class: desired.ClassMode, Key: desired.AllServices}} {
		if rec, known := c.State.Look(id.Class, id.Key); known {
			out = append(out, rec)
		}
	}
	return out
}
