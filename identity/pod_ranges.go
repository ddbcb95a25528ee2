package identity

import (
	"maps"
	"net/netip"
	"slices"

	"go4.org/netipx"
)

// The pod ranges of Node objects have two uses:
//   - The allocated ranges are excluded from the peer "world". This depends only on Node objects and the configuration,
//     not on which pods are running.
//   - In a large cluster, rules match the used ranges instead of the address of each pod. A range counts as used only if
//     the node's pods have their addresses in it. Many network plugins ignore these ranges, and the addresses in them may
//     then belong to other hosts.

const (
	// minPodsForRanges is the number of pods in used ranges at which rules switch from single
	// addresses to ranges. With fewer pods, single addresses cost little and are faster to look up.
	// Rules switch back below half that number, to avoid flapping.
	minPodsForRanges = 1024

	// The shortest prefixes that are accepted as the range of one node.
	shortestRange4 = 20
	shortestRange6 = 64
)

// podRanges tracks which nodes use their ranges in the latest view. Only the index uses it, to build the next view.
type podRanges struct {
	allocated map[string][]netip.Prefix // by node
	ignoring  map[string]bool           // nodes whose network plugin assigns addresses from elsewhere

	pods    map[string]int       // number of pods with their own address, by node
	used    map[string]usedRange // by node
	covered int                  // total number of pods on the nodes in used
	trusted bool                 // see overlayIsKnown
	active  bool                 // the cluster is large enough for rules to use the ranges
}

type usedRange struct {
	blocks []netip.Prefix
	pods   int
}

func newPodRanges() *podRanges {
	return &podRanges{
		allocated: map[string][]netip.Prefix{},
		ignoring:  map[string]bool{},
		pods:      map[string]int{},
		used:      map[string]usedRange{},
	}
}

// update applies changed workloads and nodes, and reports whether the result of blocks may differ.
func (r *podRanges) update(v *View, changes []Change, nodes map[string]bool) (changed bool) {
	for name := range nodes {
		allocationChanged := r.updateAllocated(name, v.Nodes[name])
		changed = changed || allocationChanged
	}
	affected := maps.Clone(nodes) // the changed nodes and those of the changed pods
	count := func(w *Workload, by int) {
		if len(w.ownAddrs()) == 0 {
			return
		}
		name := v.hostOf(w)
		r.pods[name] += by
		if r.pods[name] == 0 {
			delete(r.pods, name)
		}
		mark(&affected, name)
	}
	for _, c := range changes {
		count(c.Before, -1)
		count(c.After, 1)
	}
	for name := range affected {
		useChanged := r.updateUsed(v, name)
		changed = changed || useChanged
	}
	trusted := v.overlayIsKnown()
	threshold := minPodsForRanges
	if r.active {
		threshold /= 2
	}
	active := trusted && r.covered >= threshold
	changed = changed || trusted != r.trusted || active != r.active
	r.trusted = trusted
	r.active = active
	return changed
}

// updateUsed records the ranges that the pods of a node use, and reports whether they changed.
func (r *podRanges) updateUsed(v *View, name string) (changed bool) {
	old := r.used[name]
	current := usedRange{v.usedBlocks(name, r.pods[name]), r.pods[name]}
	if len(current.blocks) == 0 {
		delete(r.used, name)
		current.pods = 0
	} else {
		r.used[name] = current
	}
	r.covered += current.pods - old.pods
	return !slices.Equal(old.blocks, current.blocks)
}

// updateAllocated records the ranges of a Node object, and reports whether they changed.
func (r *podRanges) updateAllocated(name string, n NodeInfo) (changed bool) {
	blocks := n.narrowRanges()
	ignores := n.ignoresRanges()
	changed = !slices.Equal(blocks, r.allocated[name]) || ignores != r.ignoring[name]
	delete(r.allocated, name)
	delete(r.ignoring, name)
	if len(blocks) > 0 {
		r.allocated[name] = blocks
	}
	if ignores {
		r.ignoring[name] = true
	}
	return changed
}

// narrowRanges returns the pod ranges that are small enough to belong to one node.
func (n NodeInfo) narrowRanges() (out []netip.Prefix) {
	for _, p := range n.PodRanges {
		shortest := shortestRange6
		if p.Addr().Is4() {
			shortest = shortestRange4
		}
		if p.Bits() >= shortest && !p.IsSingleIP() {
			out = append(out, p)
		}
	}
	return out
}

// ignoresRanges reports whether the node's own addresses in the pod network all lie outside its pod ranges.
func (n NodeInfo) ignoresRanges() bool {
	return len(n.PodRanges) > 0 && len(n.Overlay) > 0 && !slices.ContainsFunc(n.Overlay, n.inRanges)
}

func (n NodeInfo) inRanges(a netip.Addr) bool {
	return slices.ContainsFunc(n.PodRanges, func(p netip.Prefix) bool { return p.Contains(a) })
}

// blocks returns the ranges allocated to all nodes, and the ranges in use if the cluster is large. Both are merged and sorted.
//
// If one node ignores its ranges, all nodes are assumed to, and allocated is empty. Nodes cannot be judged one by one,
// because a new node gets its ranges before its network plugin starts and shows whether it uses them.
func (r *podRanges) blocks() (allocated, used []netip.Prefix) {
	if r.trusted && len(r.ignoring) == 0 {
		for _, blocks := range r.allocated {
			allocated = append(allocated, blocks...)
		}
	}
	if r.active {
		for _, u := range r.used {
			used = append(used, u.blocks...)
		}
	}
	return merged(allocated), merged(used)
}

// merged returns the fewest sorted prefixes that cover the same addresses, or nil.
func merged(prefixes []netip.Prefix) []netip.Prefix {
	if len(prefixes) == 0 {
		return nil
	}
	var b netipx.IPSetBuilder
	for _, p := range prefixes {
		b.AddPrefix(p)
	}
	set, _ := b.IPSet() // only invalid prefixes cause errors
	return set.Prefixes()
}

// PodRanges returns the pod ranges of Node objects that are in use, sorted and disjoint. It returns
// nil unless the cluster is large. Unlike [View.Cluster], the result does not exclude node
// addresses, so callers must treat those separately.
func (v *View) PodRanges() []netip.Prefix { return v.podRanges }

// usedBlocks returns those pod ranges of a node in which every pod of the node has an address. pods is the number of its pods.
func (v *View) usedBlocks(node string, pods int) (out []netip.Prefix) {
	for _, p := range v.Nodes[node].narrowRanges() {
		if pods > 0 && v.podsIn(p, node) == pods {
			out = append(out, p)
		}
	}
	return out
}

// podsIn counts the pods of a node that have an address in a block.
func (v *View) podsIn(block netip.Prefix, node string) (n int) {
	items(v.owners).AscendGreaterOrEqual(addrOwner{addr: block.Addr()}, func(x addrOwner) bool {
		if !block.Contains(x.addr) {
			return false
		}
		// Count a pod only at its first address in the block.
		if w := x.workload; v.hostOf(w) == node && w.Addrs[slices.IndexFunc(w.Addrs, block.Contains)] == x.addr {
			n++
		}
		return true
	})
	return n
}

// overlayIsKnown reports whether this node's Node object lists all addresses that the node has within its own pod
// ranges. If it does not, other nodes probably also have unlisted addresses in their ranges, which they use as the
// source of forwarded external traffic.
func (v *View) overlayIsKnown() bool {
	own := v.Nodes[v.Node]
	for _, a := range v.NodeAddrs {
		if own.inRanges(a) && !slices.Contains(own.Overlay, a) {
			return false
		}
	}
	return true
}
