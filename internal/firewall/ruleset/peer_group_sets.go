package ruleset

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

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

// holder returns a function that reports whether an entry of direction d is represented by a peer group.
func (g *grouping) holder(d policy.Direction) func(policy.Entry) bool {
	if g == nil {
		return func(policy.Entry) bool { return false }
	}
	s, last, group := newSigner(g.sides), netip.Prefix{}, -1
	return func(e policy.Entry) bool {
		if e.Peer != last {
			if last, group = e.Peer, -1; e.Peer.IsSingleIP() {
				sig := s.of(e.Peer.Addr())
				group = slices.IndexFunc(g.groups, func(x PeerGroup) bool { return string(x.Signature) == string(sig) })
			}
		}
		return group >= 0 && g.groups[group].has(d, e.Form())
	}
}

func (g *grouping) sameGroups(o *grouping) bool {
	return g == o || g != nil && o != nil && slices.Equal(g.groups, o.groups)
}

// changedPeers caches the result of the function changedPeers during one diff.
func (g *grouping) changedPeers(to *grouping, memo map[any]any) []netip.Addr {
	key := [2]*grouping{g, to}
	peers, known := memo[key].([]netip.Addr)
	if !known {
		peers = changedPeers(g.sides, to.sides, memo)
		memo[key] = peers
	}
	return peers
}

// sets returns the sets of all groups.
func (g *grouping) sets() (out []*nft.Set) {
	if g == nil {
		return nil
	}
	for _, x := range g.groups {
		out = append(append(out, g.MembersSet(x)), x.PermissionSets()...)
	}
	return out
}

// MembersSet returns the set of a group's addresses.
func (g *grouping) MembersSet(x PeerGroup) *nft.Set {
	return &nft.Set{Name: x.Name, Key: nft.Key{Family{V6: x.v6()}.AddrPart()}, Source: &members{x, g}, Comment: "peers with the same permissions"}
}

// members is the [nft.ElementSource] of a group's addresses.
type members struct {
	PeerGroup
	of *grouping
}

func (m *members) has(s *signer, a netip.Addr) bool { return string(s.of(a)) == string(m.Signature) }

func (m *members) Elements() []nft.Element {
	var p KeyBuilder
	s := newSigner(m.of.sides)
	s.eachPeer(m.v6(), func(a netip.Addr) {
		if m.has(s, a) {
			p.Addr(a)
			p.Done()
		}
	})
	return p.Keys(false)
}

func (m *members) Changes(to nft.ElementSource, memo map[any]any) (del, add []nft.Element) {
	want := to.(*members)
	var gone, come KeyBuilder
	before, now := newSigner(m.of.sides), newSigner(want.of.sides)
	for _, a := range m.of.changedPeers(want.of, memo) {
		switch was, is := m.has(before, a), want.has(now, a); {
		case was && !is:
			gone.Addr(a)
			gone.Done()
		case is && !was:
			come.Addr(a)
			come.Done()
		}
	}
	return gone.Keys(false), come.Keys(false)
}

// rights returns the accesses that a peer loses in a direction if it leaves the group. Any permission other than an
// exact port is reported as the whole peer.
func (g PeerGroup) rights(d policy.Direction, peer netip.Addr) (out []Access) {
	for p := range g.permissions(d) {
		if p.form == policy.FormPort {
			out = append(out, Access{peer, identity.Protocol(p.protoLo), p.portLo})
		} else {
			out = append(out, Access{Peer: peer})
		}
	}
	return slices.Compact(out)
}
