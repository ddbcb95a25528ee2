package cluster

import (
	"fmt"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// WorkloadChanged publishes a local workload that was added, changed or removed.
func (c *Member) WorkloadChanged(id string) {
	if c == nil {
		return
	}
	c.publish(id)
	if c.dataplane.Lookup(id) == nil {
		c.starts.remove(id)
	}
}

// AnnounceWorkloads publishes all local workloads and withdraws those that ended while no daemon was running.
func (c *Member) AnnounceWorkloads() {
	if c == nil {
		return
	}
	c.announced.Store(true)
	ids := c.localIDs()
	for _, e := range c.State.Entries(c.cfg.Node, gossip.Endpoints) {
		if !reserved(e.Key) {
			ids = append(ids, e.Key)
		}
	}
	c.publish(ordered.Union(ids)...)
	c.State.Share()
}

func (c *Member) localIDs() (ids []string) {
	for _, w := range c.dataplane.Workloads() {
		ids = append(ids, w.ID())
	}
	return ids
}

// publish publishes local workloads as the index has them, and withdraws those that it no longer has.
func (c *Member) publish(ids ...string) {
	c.publishing.Lock()
	defer c.publishing.Unlock()
	if !c.announced.Load() { // AnnounceWorkloads will publish all of them
		return
	}
	view := c.index.View()
	entries := make([]gossip.Entry, 0, len(ids))
	for _, id := range ids {
		e := gossip.Entry{Key: id} // without a value, it withdraws the workload
		if w := view.Workload(id); w != nil && w.Local {
			w = c.asShared(w)
			value, err := encodeEndpoint(w)
			if id != plainText(id) || strings.Contains(id, "/") {
				err = fmt.Errorf("container id %.80q: want at most %d bytes without slash or control characters", id, maxLabelText)
			}
			if err != nil {
				c.log.Error("workload not sent to other nodes", "workload", w.Namespace+"/"+w.Name, "err", err)
				continue
			}
			e.Value = value
			c.claims.grant(c.cfg.Node, id, w)
		} else {
			c.claims.ungrant(c.cfg.Node, id)
		}
		entries = append(entries, e)
	}
	written, err := c.State.Write(gossip.Endpoints, append(entries, c.hostEntries()...)...)
	c.health.WarnIf("cluster endpoints", err != nil, "cannot share this node's workloads with other nodes: %v", err)
	if written {
		c.gossipJournal.markDirty()
	}
}
