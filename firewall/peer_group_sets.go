package firewall

import (
	"net/netip"
	"slices"
	"strings"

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

// holder returns a function that reports whether a group stands for an exact entry of a direction.
func (g *grouping) holder(d policy.Direction) func(policy.Entry) bool {
	if g == nil {
		return func(policy.Entry) bool { return false }
	}
	s, last, part := newSigner(g.sides), netip.Addr{}, ""
	return func(e policy.Entry) bool {
		if a := e.Peer.Addr(); a != last {
			last, part = a, ""
			sig := s.of(a)
			if i := slices.IndexFunc(g.groups, func(x peerGroup) bool { return string(x.signature) == string(sig) }); i >= 0 {
				part = g.groups[i].part(d)
			}
		}
		return part != "" && (part == everyPort) == (e.Form() == policy.FormPeer)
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
		peers = changedPeers(g.sides, to.sides)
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
		out = append(out, &Set{Name: x.name, Key: Key{ruleFamily{v6: x.v6()}.addrPart()}, Source: &members{x, g}, Comment: "peers with the same permissions"})
		for _, d := range directions {
			if ports := x.ports(d); len(ports) > 0 {
				out = append(out, &Set{Name: x.portsSet(d), Key: Key{InetProto, InetService}, Members: ports})
			}
		}
	}
	return out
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

// rights returns what the group allows one of its members in a direction.
func (g peerGroup) rights(d policy.Direction, peer netip.Addr) (out []right) {
	if g.part(d) == everyPort {
		return []right{{peer: peer}}
	}
	for _, e := range g.ports(d) {
		out = append(out, right{peer, identity.Protocol(e.Key[0]), uint16(e.Key[4])<<8 | uint16(e.Key[5])})
	}
	return out
}

// exact returns the clauses of the rules that match an exact permission of a direction. Each begins with given.
func (s ruleFamily) exact(spec Spec, d policy.Direction, at pairAt, given ...nft.Clause) [][]nft.Clause {
	if !spec.isolates(d) {
		return nil
	}
	given = slices.Clip(given)
	out := [][]nft.Clause{append(given, s.pair(at).in(d.String()+s.digit()))}
	for _, g := range spec.groups {
		if g.v6() == s.v6 && len(g.part(d)) >= portKeySize {
			out = append(out, append(given, s.key(at.peer).in(g.name), s.known().key(at.protocol, at.port).in(g.portsSet(d))))
		}
	}
	return out
}

// anyPort returns the clauses of the rules that match peers allowed on every port. Each ends with undenied.
func (s ruleFamily) anyPort(spec Spec, d policy.Direction, peer field, undenied []nft.Clause) (out [][]nft.Clause) {
	for _, g := range spec.groups {
		if g.v6() == s.v6 && g.part(d) == everyPort {
			out = append(out, append([]nft.Clause{s.key(peer).in(g.name)}, undenied...))
		}
	}
	return append(out, append([]nft.Clause{s.key(peer).in(d.String() + s.digit() + "_any")}, undenied...))
}

// groupsIn returns the groups whose sets are in some tables, which may have been read from the kernel.
func groupsIn(tables ...*Table) (out []peerGroup) {
	for _, t := range tables {
		for _, s := range t.Sets {
			if m, compiled := s.Source.(*members); compiled {
				out = append(out, m.peerGroup)
			} else if strings.HasPrefix(s.Name, groupPrefix) && len(s.Key) == 1 {
				out = append(out, readGroup(t, s)...)
			}
		}
	}
	return sortGroups(out)
}

// readGroup finds the signature that gives a set its name. It returns nothing if the group's ports were altered.
func readGroup(t *Table, s *Set) []peerGroup {
	var parts [2][]string
	for i, d := range directions {
		parts[i] = []string{"", everyPort}
		if ports := t.Set(peerGroup{name: s.Name}.portsSet(d)); ports != nil {
			var b strings.Builder
			for _, e := range ports.Elements() {
				b.WriteString(e.Key)
			}
			parts[i] = []string{b.String()}
		}
	}
	for _, egress := range parts[0] {
		for _, ingress := range parts[1] {
			if g := newPeerGroup(newSignature(s.Key[0] == IPv6Addr, egress, ingress)); g.name == s.Name && g.wellFormed() {
				return []peerGroup{g}
			}
		}
	}
	return nil
}

func (s signature) wellFormed() bool {
	valid := func(part string) bool { return part == everyPort || len(part)%portKeySize == 0 }
	return valid(s.part(policy.Egress)) && valid(s.part(policy.Ingress))
}

// regrouping returns want with the groups that are active, or nil if that step is not needed.
//
// The namespace and the guards change their rules at different moments, so policy must not change together with the
// groups. It changes first, by elements alone. The groups follow, which changes no verdict.
func (ns *Namespace) regrouping(want *Ruleset) *Ruleset {
	isolates := func(t *Table) bool { return t.Set("egress4") != nil || t.Set("ingress4") != nil }
	if want.spec.Mode != policy.Enforce || !slices.ContainsFunc(ns.have.Tables, isolates) {
		return nil
	}
	spec := want.spec
	spec.groups = groupsIn(ns.have.Tables...)
	if slices.Equal(spec.groups, groupsIn(want.Tables...)) {
		return nil
	}
	return compileGrouped(spec)
}
