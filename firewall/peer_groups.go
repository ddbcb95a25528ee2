package firewall

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
)

// A peer with several ports, or with permissions in both directions, takes several set elements. One with a range of
// ports takes an element of an interval set, whose updates cost time in proportion to its size. If many peers have the
// same permissions, they form a group instead: one set has their addresses, and the rules add the ports. The layout
// changes no verdict: each kind of permission of a group is looked up next to the set that it would otherwise be in.

const (
	// minGroupSize is the number of peers from which a group is worth its additional lookups.
	minGroupSize = 256
	// maxGroups limits the groups of a family, and so the lookups of a packet. Other peers stay in the usual sets.
	maxGroups = 4

	groupPrefix = "group"
)

// peerGroup is the peers that have one signature.
type peerGroup struct {
	signature
	// name is that of the set of addresses. It is derived from the signature, so a set never changes its meaning.
	name string
}

func newPeerGroup(s signature) peerGroup {
	sum := sha256.Sum256([]byte(s))
	return peerGroup{s, fmt.Sprintf("%s%c_%x", groupPrefix, s[0], sum[:8])}
}

func sortGroups(groups []peerGroup) []peerGroup {
	slices.SortFunc(groups, func(a, b peerGroup) int { return strings.Compare(a.name, b.name) })
	return slices.Compact(groups)
}

// census counts the peers of each signature that a group would shorten. It is nil if there are too few entries for
// any group, and never modified once it is complete.
type census map[signature]int

func takeCensus(sides []judgedSide) census {
	if sides[0].allowed.list.Len()+sides[1].allowed.list.Len() < minGroupSize {
		return nil
	}
	c, s := census{}, newSigner(sides)
	for _, f := range families {
		s.eachPeer(f.v6, func(a netip.Addr) { c.count(signature(s.of(a)), 1) })
	}
	return c
}

func (c census) count(s signature, by int) {
	if s.cost() < 2 {
		return
	}
	if c[s] += by; c[s] == 0 {
		delete(c, s)
	}
}

// next returns the census of other sides. Its cost follows the number of peers that differ.
func (c census) next(was, is []judgedSide) census {
	if c == nil {
		return takeCensus(is)
	}
	out, before, now := maps.Clone(c), newSigner(was), newSigner(is)
	for _, a := range changedPeers(was, is, map[any]any{}) {
		out.count(signature(before.of(a)), -1)
		out.count(signature(now.of(a)), 1)
	}
	return out
}

// changedPeers lists the addresses whose signature may differ, sorted.
func changedPeers(was, is []judgedSide, memo map[any]any) (out []netip.Addr) {
	for i := range was {
		d := differenceOf(was[i].allowed, is[i].allowed, memo)
		for _, e := range slices.Concat(d.list, d.overlapped(was[i].allowed, is[i].allowed)) {
			if e.Peer.IsSingleIP() {
				out = append(out, e.Peer.Addr())
			}
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return slices.Compact(out)
}

// groups returns the groups that save the most elements, sorted by name.
func (c census) groups() (out []peerGroup) {
	var large [2][]signature // by family
	for s, n := range c {
		if n >= minGroupSize && s.v6() {
			large[1] = append(large[1], s)
		} else if n >= minGroupSize {
			large[0] = append(large[0], s)
		}
	}
	saves := func(s signature) int { return c[s] * (s.cost() - 1) }
	for _, list := range large {
		slices.SortFunc(list, func(a, b signature) int { return cmp.Or(saves(b)-saves(a), cmp.Compare(a, b)) })
		for _, s := range list[:min(len(list), maxGroups)] {
			out = append(out, newPeerGroup(s))
		}
	}
	return sortGroups(out)
}
