package cluster

import (
	"context"
	"log/slog"
	"net/netip"
	"time"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
)

// forgetAfter is how long the state and the key of a deleted node are kept. By then no member announces it any more, and
// the parts of its state that outlive it are archived.
const forgetAfter = time.Minute

// checkAbsent withdraws the workloads of a node that does not answer, once their addresses may have been reused: when
// the node is removed, when Kubernetes deletes their pods, and otherwise after cluster.grace.
func (c *Member) checkAbsent(node string, since time.Time, removed bool) {
	now := c.now()
	// A host that has joined a Kubernetes cluster has no Node object, and no pods.
	_, isHost := c.State.Entry(node, gossip.Endpoints, hostKey)
	inKubernetes := c.kubernetes != nil && !isHost
	removed = removed && inKubernetes
	c.absences.setRemoved(node, removed, now)

	switch {
	case removed:
		c.removeEndpoints(node, slog.LevelInfo, "removed")
	case now.Sub(since) > c.settings.Grace:
		c.removeEndpoints(node, slog.LevelWarn, "dead for "+c.settings.Grace.String())
	case inKubernetes:
		c.removeDeletedPods(node)
	}

	// The key stays pinned as long as the Node exists, so that no other member can take its name.
	if removed && c.kubernetes.MachineOf(node) == "" && now.Sub(c.absences.of(node).removed) > forgetAfter {
		c.log.Info("node forgotten", "node", node, "reason", "its Node object was deleted")
		c.Forget(node)
	}
}

// removeEndpoints marks a node as expired, and withdraws its workloads unless that was already done.
func (c *Member) removeEndpoints(owner string, level slog.Level, reason string) {
	before := c.absences.update(owner, func(a *absence) { a.expired = true })
	if before.expired {
		return
	}
	c.log.Log(context.Background(), level, "the workloads of a node lose their identity",
		"node", owner, "count", c.WorkloadsOf(owner), "reason", reason)
	for _, x := range c.endpointsOf(owner) {
		c.index.Withdraw(endpointID(owner, x.Key), identity.SourceGossip)
	}
	c.receiveHost(owner) // removes the address of an expired node
	c.receiveRouters(owner)
	c.dataplane.ReconcilePeers("cluster: " + owner + " is " + reason)
}

// removeDeletedPods withdraws the workloads of a missing node whose pods were deleted, which that node cannot report.
func (c *Member) removeDeletedPods(owner string) {
	view := c.index.View()
	changed := false
	for _, x := range c.endpointsOf(owner) {
		if w := view.Workload(endpointID(owner, x.Key)); w != nil && !reserved(x.Key) && c.kubernetes.DeletedPod(view, w) {
			c.index.Withdraw(w.ID, identity.SourceGossip)
			changed = true
		}
	}
	if changed {
		c.absences.update(owner, func(a *absence) { a.thinned = true })
		c.dataplane.ReconcilePeers("cluster: pods of " + owner + " were deleted")
	}
}

// missingAddrs returns the addresses of the Kubernetes nodes that gossip should contact. One that is about to be removed has
// to return by itself, because a pod may get its address.
func (c *Member) missingAddrs() (out []netip.Addr) {
	view := c.index.View()
	if !c.isReady() {
		return view.NodesWith(func(identity.Labels) bool { return true })
	}
	roster := c.hub.Roster()
	for name, node := range view.Nodes {
		if roster.Of(name) == fanout.NodeMissing && !c.kubernetes.RemovesNode(name) {
			out = append(out, node.Addrs...)
		}
	}
	return out
}

// ServicesOf returns the services of the workloads that a node has last published, even if they have lost their identity.
func (c *Member) ServicesOf(node string) (out []identity.Service) {
	if c == nil {
		return nil
	}
	for _, e := range c.State.Entries(node, gossip.Endpoints) {
		if reserved(e.Key) {
			continue
		}
		if w, err := decodeEndpoint(node, e.Key, e.Value); err == nil { // receiveEndpoint reports an error
			out = append(out, c.named(w).Service)
		}
	}
	return out
}
