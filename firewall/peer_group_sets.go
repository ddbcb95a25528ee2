package firewall

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// grouping is the groups of a ruleset with the entries that their members come from. A nil grouping has no groups.
type grouping struct {
	groups []peerGroup
	sides  []judgedSide
}

// groupSides connects sides with their groups, so that the usual sets leave out the members.
func groupSides(sides []judgedSide, groups []peerGroup) *grouping {
	if len(groups) == 0 {
		return nil
	}
	g := &grouping{groups, sides}
	for _, side := range sides {
		side.allowed.grouping = g
	}
	return g
}

// holder returns a function that reports whether a group stands for an entry of a direction.
func (g *grouping) holder(d policy.Direction) func(policy.Entry) bool {
	if g == nil {
		return func(policy.Entry) bool { return false }
	}
	s, last, group := newSigner(g.sides), netip.Prefix{}, -1
	return func(e policy.Entry) bool {
		if e.Peer != last {
			if last, group = e.Peer, -1; e.Peer.IsSingleIP() {
				sig := s.of(e.Peer.Addr())
				group = slices.IndexFunc(g.groups, func(x peerGroup) bool { return string(x.signature) == string(sig) })
			}
		}
		return group >= 0 && g.groups[group].has(d, e.Form())
	}
}

func (g *grouping) sameGroups(o *grouping) bool {
	return g == o || g != nil && o != nil && slices.Equal(g.groups, o.groups)
}

// changedPeers is the function of that name, computed once for each diff.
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
func (g *grouping) sets() (out []*Set) {
	if g == nil {
		return nil
	}
	for _, x := range g.groups {
		out = append(append(out, g.membersSet(x)), x.permissionSets()...)
	}
	return out
}

func (g *grouping) membersSet(x peerGroup) *Set {
	return &Set{Name: x.name, Key: Key{ruleFamily{v6: x.v6()}.addrPart()}, Source: &members{x, g}, Comment: "peers with the same permissions"}
}

// members is the [nft.ElementSource] of a group's addresses.
type members struct {
	peerGroup
	of *grouping
}

func (m *members) has(s *signer, a netip.Addr) bool { return string(s.of(a)) == string(m.signature) }

func (m *members) Elements() []Element {
	var p packing
	s := newSigner(m.of.sides)
	s.eachPeer(m.v6(), func(a netip.Addr) {
		if m.has(s, a) {
			p.addr(a)
			p.done()
		}
	})
	return p.keys(false)
}

func (m *members) Changes(to nft.ElementSource, memo map[any]any) (del, add []Element) {
	want := to.(*members)
	var gone, come packing
	before, now := newSigner(m.of.sides), newSigner(want.of.sides)
	for _, a := range m.of.changedPeers(want.of, memo) {
		switch was, is := m.has(before, a), want.has(now, a); {
		case was && !is:
			gone.addr(a)
			gone.done()
		case is && !was:
			come.addr(a)
			come.done()
		}
	}
	return gone.keys(false), come.keys(false)
}

// rights returns what a member loses in a direction if it leaves the group. Ranges count as all of the peer.
func (g peerGroup) rights(d policy.Direction, peer netip.Addr) (out []right) {
	for p := range g.permissions(d) {
		if p.form == policy.FormPort {
			out = append(out, right{peer, identity.Protocol(p.protoLo), p.portLo})
		} else {
			out = append(out, right{peer: peer})
		}
	}
	return slices.Compact(out)
}
