package cluster

import (
	"context"
	"slices"
	"sync"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// A reinstalled machine has a new key under its old name, which the cluster rejects. In Kubernetes its new Node
// object proves the replacement, and the old key is forgotten. The same applies to a node that the chart had excluded,
// because the cleanup has deleted its key. New pods alone prove nothing: every upgrade replaces them.

// onAlarm handles misbehavior that package gossip reports. A different key waits for [Member.checkNewKey], because it
// can arrive while this daemon is starting and has not read the Kubernetes API.
func (c *Member) onAlarm(a gossip.Alarm) {
	if a.Kind == gossip.AlarmImpostor && c.kubernetes != nil {
		select {
		case c.newKeys <- a:
			return
		default: // the alarm will be repeated
		}
	}
	c.clusterAlarm(a)
}

// isReplaced reports whether a dead member has been replaced by a machine of the same name. That is so if its Node
// object was created after its death, or if the chart has excluded the node and now includes it again.
func (c *Member) isReplaced(node string) bool {
	created := c.kubernetes.NodeCreated(node)
	m := c.member(node)
	if created.IsZero() || c.State.KeyOf(node) == nil || m.Status == gossip.Alive {
		return false
	}
	if created.After(c.absences.since(node, m.Since, c.now())) {
		return true
	}
	return slices.Contains(c.excluded, node) && c.nodesWithoutDaemon()[node] == ""
}

// noteExcluded records the absent members that the chart excludes, until they are alive again. The list is stored,
// because the chart upgrade that includes a node again also restarts this daemon. It modifies absent.
func (c *Member) noteExcluded(absent []string) {
	noDaemon := sync.OnceValue(c.nodesWithoutDaemon)
	isIncluded := func(node string) bool { return !slices.Contains(c.excluded, node) && noDaemon()[node] == "" }
	list := slices.DeleteFunc(absent, isIncluded)
	if slices.Equal(list, c.excluded) {
		return
	}
	c.excluded = list
	if err := store.PutValue(c.store, store.ExcludedNodes, list); err != nil {
		c.log.Warn("excluded nodes not stored", "err", err)
	}
	c.log.Info("the members that the chart excludes have changed", "count", len(list))
}

// checkNewKey forgets the old key of a replaced node, so that its new machine can join, or else raises the alarm.
func (c *Member) checkNewKey(ctx context.Context, a gossip.Alarm) {
	node := a.Node
	if !c.isReplaced(node) {
		c.clusterAlarm(a)
		return
	}
	if _, err := c.ClusterForget(ctx, api.ClusterForget{Node: node}); err != nil {
		c.log.Warn("a replaced node was not forgotten", "node", node, "err", err)
		return
	}
	c.log.Info("a node was replaced or reinstalled: the key of the old machine is forgotten", "node", node)
}
