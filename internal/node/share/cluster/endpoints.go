package cluster

import (
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

// receiveEndpoints applies workload changes from other nodes to the index.
func (c *Member) receiveEndpoints(changes []gossip.Change) {
	if len(changes) == 0 {
		return
	}
	for _, x := range changes { // apply these first, because the other changes are evaluated against them
		switch {
		case x.Key == gossip.BlocksKey:
			c.claims.grantBlocks(c.State, x.Owner)
		case x.Owner == c.cfg.Node: // this node knows its own entries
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
		if x.Owner != c.cfg.Node && (!reserved(x.Key) || x.Key == routersKey) {
			updated := c.receiveEndpoint(view, x.Owner, x.Key)
			changed = changed || updated
		}
	}
	ownerNotLive := func(x gossip.Change) bool { return !c.index.IsLive(x.Owner) }
	if slices.ContainsFunc(changes, ownerNotLive) { // the node may just have joined
		reowned := c.index.SetLiveNodes(aliveNodes(c.Members()))
		changed = changed || reowned
	}
	regranted := c.applyRegranted(view)
	if changed || regranted {
		c.dataplane.ReconcilePeers("cluster")
	}
}

// reserved reports whether a key holds data about the node itself instead of an endpoint.
func reserved(key string) bool { return strings.HasPrefix(key, "@") }

// applyRegranted updates workloads that gained or lost addresses because of other claims.
func (c *Member) applyRegranted(view *identity.View) bool {
	changed := false
	for _, r := range c.claims.takeChanged() {
		if r.Node != c.cfg.Node {
			updated := c.receiveEndpoint(view, r.Node, r.Key)
			changed = changed || updated
		}
	}
	return changed
}

// receiveEndpoint adds, updates or removes one remote workload or router, and reports whether the index changed.
func (c *Member) receiveEndpoint(view *identity.View, owner, key string) bool {
	if key == routersKey {
		return c.receiveRouters(owner)
	}
	id := endpointID(owner, key)
	value, exists := c.State.Entry(owner, gossip.Endpoints, key)
	if !exists || c.absences.isExpired(owner) {
		c.claims.ungrant(owner, key)
		return c.index.Withdraw(id, identity.SourceGossip)
	}
	w, err := decodeEndpoint(owner, key, value)
	if err != nil {
		c.clusterAlarm(gossip.Alarm{Node: owner, Kind: gossip.AlarmMalformed, What: err.Error()})
		c.claims.ungrant(owner, key)
		return c.index.Withdraw(id, identity.SourceGossip)
	}
	w = c.named(w)
	w.Addrs = c.claims.grant(owner, key, &w)
	// If two workloads have the same address, the one with the later Since owns it. Since is set to the time of receipt,
	// because the clocks of other nodes may be hours off.
	w.Since = c.now()
	w.Adopted = true // only its own node knows when it started
	if old := view.Workload(id); old != nil && slices.Equal(old.Addrs, w.Addrs) {
		w.Since = old.Since
	}
	return c.index.Upsert(w)
}

// checkMembers restores the workloads of nodes that returned, and checks the absent ones. It returns [Member.absentOwners].
func (c *Member) checkMembers() (absent []string) {
	c.applying.Lock()
	defer c.applying.Unlock()
	now := c.now()
	since := map[string]time.Time{}
	members := c.Members()
	alive := aliveNodes(members)
	c.checkTrust(members)
	c.noteLeavers(members)
	for _, m := range members {
		since[m.Node] = m.Since
	}
	owners := c.State.Owners()
	c.claims.check(alive, owners)
	reowned := c.index.SetLiveNodes(alive)
	regranted := c.applyRegranted(c.index.View())
	if reowned || regranted {
		c.dataplane.ReconcilePeers("cluster: claims")
	}

	for _, owner := range owners {
		if _, isMember := since[owner]; !isMember {
			since[owner] = time.Time{}
		}
		if !alive[owner] && owner != c.cfg.Node {
			absent = append(absent, owner)
		}
	}
	c.absences.keepOnly(since)
	isRemoved := c.retired()
	for node, changed := range since {
		switch {
		case node == c.cfg.Node: // never absent
		case alive[node]:
			c.addEndpoints(node)
		default:
			c.checkAbsent(node, c.absences.since(node, changed, now), isRemoved(node))
		}
	}
	return absent
}

func aliveNodes(members []gossip.Member) map[string]bool {
	alive := map[string]bool{}
	for _, m := range members {
		alive[m.Node] = m.Status == gossip.Alive
	}
	return alive
}

// addEndpoints ends the absence of a node, and restores its workloads if they were withdrawn.
func (c *Member) addEndpoints(owner string) {
	wasWithdrawn := c.absences.end(owner)
	if wasWithdrawn {
		c.log.Info("node is back, its workloads are known again", "node", owner)
		c.receiveEndpoints(c.endpointsOf(owner))
	}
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
