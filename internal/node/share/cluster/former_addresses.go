package cluster

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/gossip"
)

// leavers are the members whose addresses Kubernetes may give to pods. Gossip asks about them for each packet, so they are
// determined in advance. The value is never modified.
type leavers struct {
	removed map[string]bool // Kubernetes has deleted them, or is about to; they may still answer
	moved   map[string]bool // they do not answer, and their Node has other addresses, as after its name was used again
}

// noteLeavers updates the leavers from the current members and Node objects.
func (c *Member) noteLeavers(members []gossip.Member) {
	if c.kubernetes == nil {
		return
	}
	nodes := c.index.View().Nodes
	next := leavers{removed: map[string]bool{}, moved: map[string]bool{}}
	for _, m := range members {
		_, isHost := c.State.Entry(m.Node, gossip.Endpoints, hostKey) // a host has no Node object
		switch {
		case isHost:
		case c.kubernetes.RemovesNode(m.Node):
			next.removed[m.Node] = true
		case m.Status != gossip.Alive && !slices.Contains(nodes[m.Node].Addrs, m.Address.Addr()):
			next.moved[m.Node] = true
		}
	}
	c.leavers.Store(&next)
}

// isRemoved implements [gossip.Config].Removed. For a leaver, it does not wait for the next check of the members.
func (c *Member) isRemoved(node string) bool {
	l := c.leavers.Load()
	return l != nil && l.removed[node] || c.absences.isRemoved(node)
}

// isReassigned implements [gossip.Config].Reassigned. It considers only leavers, so that no member can cut another one off
// by claiming its address for a workload.
func (c *Member) isReassigned(node string, addr netip.Addr) bool {
	l := c.leavers.Load()
	if l == nil || !l.removed[node] && !l.moved[node] {
		return false
	}
	w := c.index.View().Owner(addr)
	return w != nil && !w.HostNetwork
}
