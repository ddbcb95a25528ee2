package resolve

import (
	"net/netip"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

// Lingering is how long a pod may keep sending and answering after it was reported as ended.
const Lingering = 30 * time.Second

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
	return WasUsedByPod(e) || IsPodAddress(view, e.Client.Addr) || IsPodAddress(view, e.Server.Addr)
}

// WasUsedByPod reports whether an edge records that its address was a pod's. A later use without such a record is that of
// another host, because pods and hosts can share a subnet.
func WasUsedByPod(e *flow.Edge) bool {
	hasAddr := e.Client.Addr.IsValid() || e.Server.Addr.IsValid() // it may have been renamed or merged since
	return hasAddr && !e.PodAddrAt.IsZero() && !e.Last.After(e.PodAddrAt)
}

// PodHadSince reports whether a pod is known to have had an address at any time from since until now.
func PodHadSince(owners *identity.Index, a netip.Addr, since, now time.Time) bool {
	return a.IsValid() && owners.NameWithin(a, since.Add(-Lingering), now).Kind == identity.Pod
}
