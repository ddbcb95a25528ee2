package lint

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// index finds the peers of a rule that may contain a block, so that comparing long lists takes linear time.
type index struct {
	ranges map[netip.Prefix][]int // the indexes of the peers that have each prefix
	others []int                  // peers that are not blocks
}

func newIndex(peers []peer) *index {
	ix := &index{ranges: map[netip.Prefix][]int{}}
	for i, p := range peers {
		if p.kind != policy.PeerIPBlock {
			ix.others = append(ix.others, i)
		}
		for _, x := range p.ranges {
			ix.ranges[x] = append(ix.ranges[x], i)
		}
	}
	return ix
}

// covering returns the index of the first peer that contains p and whose index satisfies fits, or
// -1.
func (r *rule) covering(p peer, fits func(int) bool) int {
	if r.byBlock == nil {
		r.byBlock = newIndex(r.peers)
	}
	first := -1
	// try lowers first to the index of the first suitable peer in an ascending list, if that index is lower.
	try := func(list []int) {
		for _, i := range list {
			if first >= 0 && i >= first {
				return
			}
			if p.within(r.peers[i]) && fits(i) {
				first = i
				return
			}
		}
	}
	try(r.byBlock.others)
	if p.kind == policy.PeerIPBlock && len(p.ranges) > 0 {
		// A peer that contains p also contains p's first prefix. The prefixes of a peer are as large as possible, so one of
		// them encloses that prefix, and it is enough to look up the enclosing prefix of each length.
		x := p.ranges[0]
		for bits := x.Bits(); bits >= 0; bits-- {
			wider, err := x.Addr().Prefix(bits)
			if err != nil {
				break
			}
			try(r.byBlock.ranges[wider])
		}
	}
	return first
}

// admits reports whether one of the rule's peers contains p.
func (r *rule) admits(p peer) bool { return r.covering(p, func(int) bool { return true }) >= 0 }

// owned is an address and the pod that owns it.
type owned struct {
	addr netip.Addr
	pod  *identity.Workload
}

// podsIn lists the pods with an address in the block, sorted by address.
func (l *linter) podsIn(block netip.Prefix) []owned {
	if l.owned == nil {
		l.owned = podAddresses(l.view)
	}
	from, _ := slices.BinarySearchFunc(l.owned, block.Masked().Addr(), func(o owned, a netip.Addr) int { return o.addr.Compare(a) })
	to := from
	for to < len(l.owned) && block.Contains(l.owned[to].addr) {
		to++
	}
	return l.owned[from:to]
}

// podAddresses lists the addresses of the pods on the pod network, sorted. The result is never nil.
func podAddresses(view *identity.View) []owned {
	out := []owned{}
	for _, w := range view.Workloads {
		if w.HostNetwork {
			continue
		}
		for _, a := range w.Addrs {
			out = append(out, owned{a, w})
		}
	}
	slices.SortFunc(out, func(a, b owned) int {
		return cmp.Or(a.addr.Compare(b.addr), strings.Compare(a.pod.Namespace+"/"+a.pod.Name, b.pod.Namespace+"/"+b.pod.Name))
	})
	return out
}
