package ruleset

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
	// MinGroupSize is the minimum number of peers for which a group is worth its additional lookups.
	MinGroupSize = 256
	// maxGroups limits the groups of a family, and so the lookups of a packet. Other peers stay in the usual sets.
	maxGroups = 4

	GroupPrefix = "group"
)

// PeerGroup is the set of peers that have the same [Signature].
type PeerGroup struct {
	Signature
	// Name is the name of the group's address set. It is derived from the signature, so a set never changes its
	// meaning.
	Name string
}

func newPeerGroup(s Signature) PeerGroup {
	sum := sha256.Sum256([]byte(s))
	return PeerGroup{s, fmt.Sprintf("%s%c_%x", GroupPrefix, s[0], sum[:8])}
}

func sortGroups(groups []PeerGroup) []PeerGroup {
	slices.SortFunc(groups, func(a, b PeerGroup) int { return strings.Compare(a.Name, b.Name) })
	return slices.Compact(groups)
}

// census counts peers by signature, for the signatures where a group would save set elements. It is nil if there are
// too few entries for any group, and is never modified once it is complete.
type census map[Signature]int

// TakeCensus counts the peers of both sides by their permissions.
func TakeCensus(sides []Side) census {
	if sides[0].Allowed.List.Len()+sides[1].Allowed.List.Len() < MinGroupSize {
		return nil
	}
	c, s := census{}, newSigner(sides)
	for _, f := range Families {
		s.eachPeer(f.V6, func(a netip.Addr) { c.count(Signature(s.of(a)), 1) })
	}
	return c
}

func (c census) count(s Signature, by int) {
	if s.cost() < 2 {
		return
	}
	if c[s] += by; c[s] == 0 {
		delete(c, s)
	}
}

// next returns the census after the sides change from was to is. Its cost is proportional to the number of peers that
// differ.
func (c census) next(was, is []Side) census {
	if c == nil {
		return TakeCensus(is)
	}
	out, before, now := maps.Clone(c), newSigner(was), newSigner(is)
	for _, a := range changedPeers(was, is, map[any]any{}) {
		out.count(Signature(before.of(a)), -1)
		out.count(Signature(now.of(a)), 1)
	}
	return out
}

// changedPeers lists the addresses whose signature may differ, sorted.
func changedPeers(was, is []Side, memo map[any]any) (out []netip.Addr) {
	for i := range was {
		d := differenceOf(was[i].Allowed, is[i].Allowed, memo)
		for _, e := range slices.Concat(d.list, d.overlapped(was[i].Allowed, is[i].Allowed)) {
			if e.Peer.IsSingleIP() {
				out = append(out, e.Peer.Addr())
			}
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return slices.Compact(out)
}

// Groups returns the groups that save the most elements, sorted by name.
func (c census) Groups() (out []PeerGroup) {
	var large [2][]Signature // by family
	for s, n := range c {
		if n >= MinGroupSize && s.v6() {
			large[1] = append(large[1], s)
		} else if n >= MinGroupSize {
			large[0] = append(large[0], s)
		}
	}
	saves := func(s Signature) int { return c[s] * (s.cost() - 1) }
	for _, list := range large {
		slices.SortFunc(list, func(a, b Signature) int { return cmp.Or(saves(b)-saves(a), cmp.Compare(a, b)) })
		for _, s := range list[:min(len(list), maxGroups)] {
			out = append(out, newPeerGroup(s))
		}
	}
	return sortGroups(out)
}
