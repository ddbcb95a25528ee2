package kubesync

import (
	"maps"
	"net/netip"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// SetMembers replaces the addresses of the other members of a cluster outside Kubernetes, and reports whether they changed.
// Each counts as a node unless the inventory describes it.
func (in *Inventory) SetMembers(addrs map[string]netip.Addr) bool {
	in.mu.Lock()
	changed := !maps.Equal(in.members, addrs)
	in.members = addrs
	in.mu.Unlock()
	if changed {
		in.updateIndex()
	}
	return changed
}

// nodesLocked returns the nodes of the inventory and the members.
func (in *Inventory) nodesLocked() map[string]identity.NodeInfo {
	nodes := map[string]identity.NodeInfo{}
	for name, addr := range in.members {
		nodes[name] = identity.NodeInfo{Labels: identity.Labels{"kubernetes.io/hostname": name}, Addrs: []netip.Addr{addr}}
	}
	maps.Copy(nodes, in.merged.nodes)
	return nodes
}
