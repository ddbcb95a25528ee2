package cluster

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// WorkloadChanged publishes a local workload that was added, changed or removed.
func (c *Member) WorkloadChanged(id string) {
	if c == nil {
		return
	}
	c.publish(id)
	if c.dataplane.Lookup(id) == nil {
		c.starts.mu.Lock()
		delete(c.starts.of, id)
		c.starts.mu.Unlock()
	}
}

// AnnounceWorkloads publishes all local workloads and withdraws those that ended while no daemon was running.
func (c *Member) AnnounceWorkloads() {
	if c == nil {
		return
	}
	c.mu.Lock()
	c.open = true
	c.mu.Unlock()
	ids := c.localIDs()
	for _, e := range c.State.Entries(c.cfg.Node, gossip.Endpoints) {
		if !reserved(e.Key) {
			ids = append(ids, e.Key)
		}
	}
	c.publish(ordered.Union(ids)...)
}

func (c *Member) localIDs() (ids []string) {
	for _, w := range c.dataplane.Workloads() {
		ids = append(ids, w.ID())
	}
	return ids
}

// publish publishes local workloads as the index has them, and withdraws those that it no longer has.
func (c *Member) publish(ids ...string) {
	c.mu.Lock()
	defer c.mu.Unlock() // hold the lock, so that updates are published in the order in which they were read
	if !c.open {
		return
	}
	view := c.index.View()
	entries := make([]gossip.Entry, 0, len(ids))
	for _, id := range ids {
		e := gossip.Entry{Key: id}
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
			c.grant(c.cfg.Node, id, w)
		} else {
			c.ungrant(c.cfg.Node, id)
		}
		entries = append(entries, e)
	}
	written, err := c.State.Write(gossip.Endpoints, append(entries, c.hostEntries()...)...)
	c.health.WarnIf("cluster endpoints", err != nil, "cannot share this node's workloads with other nodes: %v", err)
	if written {
		c.markDirty()
	}
}

// receiveEndpoints applies workload changes from other nodes to the index.
func (c *Member) receiveEndpoints(changes []gossip.Change) {
	if len(changes) == 0 {
		return
	}
	for _, x := range changes { // apply these first, because the other changes are evaluated against them
		switch {
		case x.Key == gossip.BlocksKey:
			c.grantBlocks(x.Owner)
		case x.Owner == c.cfg.Node:
		case x.Key == hostKey:
			c.receiveHost(x.Owner)
		case strings.HasPrefix(x.Key, endedKey):
			c.receiveEnded(x.Owner, x.Key)
		case strings.HasPrefix(x.Key, setupKey):
			c.receiveSetup(x.Owner, x.Key)
		case strings.HasPrefix(x.Key, alertKey):
			c.receiveAlert(x.Owner, x.Key)
		}
	}
	view := c.index.View()
	changed := false
	for _, x := range changes {
		if x.Owner != c.cfg.Node && !reserved(x.Key) && !c.isExpired(x.Owner) {
			changed = c.receiveEndpoint(view, x.Owner, x.Key) || changed
		}
	}
	if c.applyRegranted(view) || changed {
		c.dataplane.ReconcilePeers("cluster")
	}
}

// reserved reports whether a key holds data about the node itself instead of an endpoint.
func reserved(key string) bool { return strings.HasPrefix(key, "@") }

// applyRegranted updates workloads that gained or lost addresses because of other claims.
func (c *Member) applyRegranted(view *identity.View) bool {
	changed := false
	for _, r := range c.regrant() {
		if r.Node != c.cfg.Node && !c.isExpired(r.Node) {
			changed = c.receiveEndpoint(view, r.Node, r.Key) || changed
		}
	}
	return changed
}

func (c *Member) isExpired(owner string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.expired[owner]
}

// receiveEndpoint adds, updates or removes one remote workload and reports whether the index changed.
func (c *Member) receiveEndpoint(view *identity.View, owner, key string) bool {
	id := endpointID(owner, key)
	value, exists := c.State.Entry(owner, gossip.Endpoints, key)
	if !exists {
		c.ungrant(owner, key)
		return c.index.Withdraw(id, identity.SourceGossip)
	}
	w, err := decodeEndpoint(owner, key, value)
	if err != nil {
		c.clusterAlarm(gossip.Alarm{Node: owner, Kind: gossip.AlarmMalformed, What: err.Error()})
		c.ungrant(owner, key)
		return c.index.Withdraw(id, identity.SourceGossip)
	}
	w = c.named(w)
	w.Addrs = c.grant(owner, key, &w)
	// The owner of an address is the workload that this node received last. Remote times are not used, because other
	// clocks may be hours off.
	w.Since, w.Adopted = c.now(), true // only its own node knows when it started
	if old := view.Workload(id); old != nil && slices.Equal(old.Addrs, w.Addrs) {
		w.Since = old.Since
	}
	return c.index.Upsert(w)
}

// checkMembers restores the workloads of nodes that returned, and withdraws those of nodes that have been dead for
// longer than the grace period, because their addresses may have been reused. It returns [Member.absentOwners].
func (c *Member) checkMembers() (absent []string) {
	c.applying.Lock()
	defer c.applying.Unlock()
	now := c.now()
	since := map[string]time.Time{}
	alive := map[string]bool{}
	members := c.Members()
	c.checkTrust(members)
	for _, m := range members {
		alive[m.Node] = m.Status == gossip.Alive
		since[m.Node] = m.Since
	}
	owners := c.State.Owners()
	c.checkClaims(alive, owners)
	if c.applyRegranted(c.index.View()) {
		c.dataplane.ReconcilePeers("cluster: claims")
	}
	for _, owner := range owners {
		switch {
		case owner == c.cfg.Node:
		case alive[owner]:
			c.addEndpoints(owner)
		default:
			absent = append(absent, owner)
			if now.Sub(c.absentSince(owner, since[owner], now)) > c.settings.Grace {
				c.removeEndpoints(owner)
			}
		}
	}
	return absent
}

// absentSince returns when a node stopped being alive, or when it was first missed after this daemon started.
func (c *Member) absentSince(owner string, died, now time.Time) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if died.IsZero() {
		if c.absent[owner].IsZero() {
			c.absent[owner] = now
		}
		died = c.absent[owner]
	}
	return died
}

func (c *Member) addEndpoints(owner string) {
	c.mu.Lock()
	was := c.expired[owner]
	delete(c.expired, owner)
	delete(c.absent, owner)
	c.mu.Unlock()
	if was {
		c.log.Info("node is back, its workloads are known again", "node", owner)
		c.receiveEndpoints(c.endpointsOf(owner))
	}
}

func (c *Member) removeEndpoints(owner string) {
	c.mu.Lock()
	was := c.expired[owner]
	c.expired[owner] = true
	c.mu.Unlock()
	if was {
		return
	}
	list := c.endpointsOf(owner)
	c.log.Warn("node is dead, its workloads lose their identity", "node", owner, "count", len(list), "after", c.settings.Grace)
	for _, x := range list {
		c.index.Withdraw(endpointID(owner, x.Key), identity.SourceGossip)
	}
	c.receiveHost(owner)
	c.dataplane.ReconcilePeers("cluster: " + owner + " is dead")
}

// endpointsOf returns a change for every endpoint of a node.
func (c *Member) endpointsOf(owner string) []gossip.Change {
	var out []gossip.Change
	for _, e := range c.State.Entries(owner, gossip.Endpoints) {
		out = append(out, gossip.Change{Owner: owner, Kind: gossip.Endpoints, Key: e.Key})
	}
	return out
}

// named fills in the service of a workload received from an older version.
func (c *Member) named(w identity.Workload) identity.Workload {
	if w.Service.Name == "" {
		w.Service = identity.ServiceOfPod(w.Namespace, w.Name, identity.Owner{}, w.Labels, c.cfg.LabelOrder)
	}
	return w
}
