package lint

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// within reports whether q certainly contains p.
func (p peer) within(q peer) bool {
	switch {
	case q.kind == anyPeer:
		return true
	case p.kind == policy.PeerPods && q.isNetwork(policy.NetworkCluster):
		return true
	case p.kind != q.kind:
		return false
	case q.narrowed && !p.narrowed:
		return false
	}
	//exhaustive:enforce
	switch p.kind {
	case policy.PeerPods:
		return p.pods.within(q.pods)
	case policy.PeerIPBlock:
		return !slices.ContainsFunc(p.ranges, func(x netip.Prefix) bool { return !covered(x, q.ranges) })
	case policy.PeerDNSName:
		return p.name == q.name || coversName(q.name, p.name)
	case policy.PeerNodes:
		return p.nodes.within(q.nodes)
	case policy.PeerNetwork, policy.PeerService, policy.PeerAPIServer, policy.PeerAddressGroup, policy.PeerNone: // compared by name
	}
	return p.name == q.name
}

// covered reports whether the disjoint blocks together contain x.
func covered(x netip.Prefix, blocks []netip.Prefix) bool {
	for _, b := range blocks {
		if b.Bits() <= x.Bits() && b.Contains(x.Addr()) {
			return true
		}
	}
	return len(identity.Subtract(x, blocks)) == 0
}

// coversName reports whether a pattern certainly covers a name or another pattern.
func coversName(pattern, name string) bool {
	if !strings.ContainsAny(name, "*?") {
		return policy.MatchesName(pattern, name)
	}
	return strings.HasPrefix(pattern, "*.") && strings.HasSuffix(name, pattern[1:])
}

// disjoint reports whether p and q certainly do not overlap.
func (p peer) disjoint(q peer) bool {
	if p.kind != q.kind {
		return false
	}
	switch p.kind {
	case policy.PeerPods:
		return p.pods.disjoint(q.pods)
	case policy.PeerIPBlock:
		return !slices.ContainsFunc(p.ranges, func(x netip.Prefix) bool { return slices.ContainsFunc(q.ranges, x.Overlaps) })
	case policy.PeerNodes:
		return p.nodes.disjoint(q.nodes)
	}
	return false
}

// within reports whether list admits everything that p admits.
func (p ports) within(list []ports) bool {
	firstUncovered := p.low // all ports of p below this one are covered
	// The list is not sorted, so scan it again whenever firstUncovered has advanced.
	for again := true; again; {
		again = false
		for _, q := range list {
			switch {
			case q.every || q == p:
				return true
			case p.every || q.protocol != p.protocol || q.name != "": // q covers no part of p for certain
			case p.name != "":
				if q.low <= 1 && q.high == 65535 {
					return true // q has every port, so it includes any named one
				}
			case q.low <= firstUncovered && q.high >= firstUncovered:
				if q.high >= p.high {
					return true
				}
				firstUncovered = q.high + 1
				again = true
			}
		}
	}
	return false
}

func (p ports) disjoint(q ports) bool {
	switch {
	case p.every || q.every:
		return false
	case p.protocol != q.protocol:
		return true
	case p.name != "" || q.name != "":
		return false
	}
	return p.high < q.low || q.high < p.low
}

// disjoint reports whether two rules certainly do not overlap.
func (r *rule) disjoint(q *rule) bool {
	if r.dir != q.dir || r.subject.disjoint(q.subject) {
		return true
	}
	return !anyPeerOverlaps(r.peers, q.peers) || !anyPortOverlaps(r.ports, q.ports)
}

func anyPeerOverlaps(a, b []peer) bool {
	for _, p := range a {
		if slices.ContainsFunc(b, func(q peer) bool { return !p.disjoint(q) }) {
			return true
		}
	}
	return false
}

func anyPortOverlaps(a, b []ports) bool {
	for _, p := range a {
		if slices.ContainsFunc(b, func(q ports) bool { return !p.disjoint(q) }) {
			return true
		}
	}
	return false
}

// coveredBy reports whether q certainly matches every connection that r matches.
func (r *rule) coveredBy(q *rule) bool {
	if r.dir != q.dir || !q.outlives(r) || !r.subject.within(q.subject) {
		return false
	}
	if slices.ContainsFunc(r.peers, func(p peer) bool { return !q.admits(p) }) {
		return false
	}
	return !slices.ContainsFunc(r.ports, func(p ports) bool { return !p.within(q.ports) })
}
