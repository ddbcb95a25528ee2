package resolve

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

// IsPodAddress reports whether a workload has an address, or a node keeps it for its pods. Such an address passes from
// one service to another.
func IsPodAddress(view *identity.View, a netip.Addr) bool {
	if !a.IsValid() || view.InWorld(a) {
		return false
	}
	if kind := view.Peer(a).Kind; kind != identity.World {
		return kind == identity.Pod
	}
	for _, node := range view.Nodes {
		if slices.ContainsFunc(node.PodRanges, func(p netip.Prefix) bool { return p.Contains(a) }) {
			return true
		}
	}
	return false
}

// HasUnknownPod reports whether an end of an edge is the address of a pod that [flow.Naming] could not identify.
func HasUnknownPod(view *identity.View, e *flow.Edge) bool {
	return IsPodAddress(view, e.Client.Addr) || IsPodAddress(view, e.Server.Addr)
}
