package identity

import (
	"maps"
	"net/netip"
	"slices"
)

// A Pod object outranks gossip, so that no node can take the address of another node's pod. But a kubelet updates the
// object only seconds after a sandbox has started. When a node restarts, its pods exchange addresses, and their objects
// are wrong until then. Among the pods of one node, the report of that node's running daemon therefore decides.

// SetLiveNodes replaces the set of other nodes whose daemons are reporting their workloads. It reports whether the owner
// of an address may have changed.
func (ix *Index) SetLiveNodes(live map[string]bool) bool {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	if maps.Equal(ix.liveNodes, live) {
		return false
	}
	before := ix.liveNodes
	ix.liveNodes = maps.Clone(live)
	var touched []netip.Addr
	for _, r := range ix.records {
		if node := r.reported.Node; r.reported.Source == SourceGossip && before[node] != live[node] {
			touched = append(touched, ix.contestedLocked(r)...)
		}
	}
	if len(touched) == 0 {
		return false
	}
	ix.updateOwnersLocked(touched)
	ix.changedLocked()
	return true
}

// IsLive reports whether a node is among those of [Index.SetLiveNodes].
func (ix *Index) IsLive(node string) bool {
	ix.mu.RLock()
	defer ix.mu.RUnlock()
	return ix.liveNodes[node]
}

// contestedLocked returns the addresses of a record that a record of another pod claims too.
func (ix *Index) contestedLocked(r *record) (out []netip.Addr) {
	for _, c := range r.claims {
		if slices.ContainsFunc(ix.claims[c.addr], func(o *record) bool { return o.name() != r.name() }) {
			out = append(out, c.addr)
		}
	}
	return out
}

// liveReportLocked returns the latest live report for an address, or nil. A live report is a gossip record from a node
// whose daemon is running, about a pod that the Kubernetes API places on the same node.
func (ix *Index) liveReportLocked(a netip.Addr) *record {
	var latest *record
	for _, r := range ix.claims[a] {
		if r.reported.Source != SourceGossip || !ix.liveNodes[r.reported.Node] {
			continue
		}
		if latest != nil && !stronger(r, latest, a) {
			continue
		}
		isObject := func(o *record) bool { return o.reported.Source == SourceKube && o.reported.Node == r.reported.Node }
		if slices.ContainsFunc(ix.groups[r.name()], isObject) {
			latest = r
		}
	}
	return latest
}

// followLiveReportLocked restores the claims that a live report confirms, and returns the Pod objects that it contradicts.
// The claims of those objects are not marked as lost: if the reporting daemon has just stopped, they may be right after all.
func (ix *Index) followLiveReportLocked(a netip.Addr) (contradicted []*record) {
	if len(ix.claims[a]) < 2 {
		return nil
	}
	report := ix.liveReportLocked(a)
	if report == nil {
		return nil
	}
	for _, r := range ix.claims[a] {
		switch {
		case r.reported.Node != report.reported.Node: // a report decides only among the pods of its node
		case r.name() == report.name():
			r.claim(a).lost = false
		case r.reported.Source == SourceKube:
			contradicted = append(contradicted, r)
		}
	}
	return contradicted
}

// passOnLocked handles a Pod object r that has replaced address a with another address. Since the pod is still running, its
// claim to a was merely out of date, and should not have defeated others. The claims of all Pod objects to a are restored.
func (ix *Index) passOnLocked(r *record, a netip.Addr) {
	exchanged := len(r.reported.Addrs) > 0 && !slices.Contains(r.reported.Addrs, a)
	if r.reported.Source != SourceKube || !exchanged || r.claim(a).lost {
		return
	}
	for _, o := range ix.claims[a] {
		if o.reported.Source == SourceKube {
			o.claim(a).lost = false
		}
	}
}

func (r *record) name() spaceName { return spaceName{r.reported.Namespace, r.reported.Name} }
