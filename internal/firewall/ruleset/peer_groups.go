package ruleset

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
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
	return PeerGroup{s, GroupPrefix + string(s[:1]) + "_" + hex.EncodeToString(sum[:8])}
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
	c := census{}
	s := newSigner(sides)
	var latest Signature // most peers are like the previous one, and need no new string
	for _, f := range Families {
		s.eachPeer(f.V6, func(_ netip.Addr, signature []byte) {
			if string(signature) != string(latest) {
				latest = Signature(signature)
			}
			c.count(latest, 1)
		})
	}
	return c
}

func (c census) count(s Signature, by int) {
	if c[s] == 0 && s.cost() < 2 { // a member of a group takes one element too, so nothing would be saved
		return
	}
	c[s] += by
	if c[s] == 0 {
		delete(c, s)
	}
}

// next returns the census after the sides change from was to is. Its cost is proportional to the number of peers that
// differ.
func (c census) next(was, is []Side) census {
	if c == nil {
		return TakeCensus(is)
	}
	peers := changedPeers(was, is, map[any]any{})
	if len(peers) == 0 {
		return c
	}
	out := maps.Clone(c)
	before := newSigner(was)
	now := newSigner(is)
	for _, a := range peers {
		out.count(Signature(before.of(a)), -1)
		out.count(Signature(now.of(a)), 1)
	}
	return out
}

// Groups returns the groups that save the most elements, sorted by name.
func (c census) Groups() (out []PeerGroup) {
	var large [2][]Signature // indexed by address family
	for s, n := range c {
		if n < MinGroupSize {
			continue
		}
		if s.v6() {
			large[1] = append(large[1], s)
		} else {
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

// grouping pairs the peer groups of a ruleset with the sides from which their members are computed. A nil grouping has
// no groups.
type grouping struct {
	groups []PeerGroup
	sides  []Side
}

// GroupSides attaches peer groups to sides, so that the regular permission sets omit the groups' members.
func GroupSides(sides []Side, groups []PeerGroup) *grouping {
	if len(groups) == 0 {
		return nil
	}
	g := &grouping{groups, sides}
	for _, side := range sides {
		side.Allowed.grouping = g
	}
	return g
}

// groupOf returns the group of the peers with a signature, or nil.
func (g *grouping) groupOf(signature []byte) *PeerGroup {
	for i := range g.groups {
		if string(g.groups[i].Signature) == string(signature) {
			return &g.groups[i]
		}
	}
	return nil
}

// groupFinder returns a function that gives the group of a peer, or nil, from its entries in one direction. It is fastest for
// sorted peers.
func (g *grouping) groupFinder(d policy.Direction) func([]policy.Entry) *PeerGroup {
	if g == nil {
		return func([]policy.Entry) *PeerGroup { return nil }
	}
	s := newSigner(g.sides)
	side := slices.Index(Directions[:], d)
	return func(entries []policy.Entry) *PeerGroup {
		if !entries[0].Peer.IsSingleIP() {
			return nil
		}
		return g.groupOf(s.ofEntries(side, entries))
	}
}

func (g *grouping) sameGroups(o *grouping) bool {
	if g == o {
		return true
	}
	return g != nil && o != nil && slices.Equal(g.groups, o.groups)
}

// sets returns the sets of all groups.
func (g *grouping) sets() (out []*nft.Set) {
	if g == nil {
		return nil
	}
	for _, x := range g.groups {
		out = append(out, g.MembersSet(x))
		out = append(out, x.PermissionSets()...)
	}
	return out
}

// MembersSet returns the set of a group's addresses.
func (g *grouping) MembersSet(x PeerGroup) *nft.Set {
	key := nft.Key{Family{V6: x.v6()}.AddrPart()}
	return &nft.Set{Name: x.Name, Key: key, Source: &members{x, g}, Comment: "peers with the same permissions"}
}

// members is the [nft.ElementSource] of a group's addresses.
type members struct {
	PeerGroup
	of *grouping
}

func (m *members) is(group *PeerGroup) bool { return group != nil && group.Signature == m.Signature }

func (m *members) Elements() []nft.Element {
	var p KeyBuilder
	s := newSigner(m.of.sides)
	s.eachPeer(m.v6(), func(a netip.Addr, signature []byte) {
		if string(signature) == string(m.Signature) {
			p.Addr(a)
			p.Done()
		}
	})
	return p.Keys(false)
}

func (m *members) Changes(to nft.ElementSource, memo map[any]any) (del, add []nft.Element) {
	var removed, added KeyBuilder
	for _, move := range m.of.moves(to.(*members).of, memo) {
		wasMember := m.is(move.from)
		isMember := m.is(move.to)
		switch {
		case wasMember && !isMember:
			removed.Addr(move.peer)
			removed.Done()
		case isMember && !wasMember:
			added.Addr(move.peer)
			added.Done()
		}
	}
	return removed.Keys(false), added.Keys(false)
}

// accesses returns the permissions that a peer loses in a direction if it leaves the group. Any permission other than
// an exact port is reported as the whole peer.
func (g PeerGroup) accesses(d policy.Direction, peer netip.Addr) (out []Access) {
	for p := range g.permissions(d) {
		if p.form == policy.FormPort {
			out = append(out, Access{peer, identity.Protocol(p.protoLo), p.portLo})
		} else {
			out = append(out, Access{Peer: peer})
		}
	}
	return slices.Compact(out)
}
