package policy

import (
	"net/netip"
	"slices"
	"sort"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// lookup indexes matches by address. Its results equal those of [orderedRules.decide].
type lookup struct {
	singles func(netip.Addr) []ruleMatch
	blocks  map[netip.Prefix][]ruleMatch
	bits    []int // prefix lengths of blocks, both families together, ascending
	open    bool  // the side is not isolated, so the default allows
}

// decided is the verdict for one address and port.
type decided struct {
	allow  bool
	rule   string // empty for the default
	byRule bool   // a rule decided, not the default
	place  int32  // position in evaluation order; negative in the admin tier
}

// outranks reports whether d, rather than other, decides a Service port: an allowed backend wins over a denied one, and
// a denial by a rule over the default.
func (d decided) outranks(other decided) bool {
	if other.allow {
		return false
	}
	return d.allow || (d.byRule && !other.byRule)
}

// newLookup indexes the matches of blocks.
func newLookup(raw []ruleMatch, open bool) *lookup {
	l := &lookup{blocks: map[netip.Prefix][]ruleMatch{}, open: open}
	for _, p := range raw {
		if !p.peer.IsSingleIP() {
			l.bits = withLength(l.bits, p.peer)
			l.blocks[p.peer] = append(l.blocks[p.peer], p)
		}
	}
	return l
}

// withLength adds the length of p to a sorted set of prefix lengths.
func withLength(bits []int, p netip.Prefix) []int {
	if i, found := slices.BinarySearch(bits, p.Bits()); !found {
		return slices.Insert(bits, i, p.Bits())
	}
	return bits
}

// withSingles returns a lookup that also has the matches of single addresses. It sorts raw.
func (l lookup) withSingles(raw []ruleMatch) *lookup {
	slices.SortFunc(raw, compareMatches)
	l.singles = func(a netip.Addr) []ruleMatch {
		p := identity.Single(a)
		from := sort.Search(len(raw), func(i int) bool { return identity.ComparePrefixes(raw[i].peer, p) >= 0 })
		to := from
		for to < len(raw) && raw[to].peer == p {
			to++
		}
		return raw[from:to]
	}
	return &l
}

// inBlock reports whether any block contains an address.
func (l *lookup) inBlock(a netip.Addr) bool {
	for _, bits := range l.bits {
		if p, err := a.Prefix(bits); err == nil && len(l.blocks[p]) > 0 {
			return true
		}
	}
	return false
}

// decide returns the verdict for an address and a port. It ignores matches that are weaker than least.
func (l *lookup) decide(a netip.Addr, protocol identity.Protocol, port uint16, least matchKind) decided {
	c := portRange{rest: decider{rank: rankLast}, admin: decider{rank: rankLast}}
	singles := l.singles(a)
	isNode := slices.ContainsFunc(singles, isNodeMarker)
	applyAll := func(list []ruleMatch) {
		for i := range list {
			p := &list[i]
			// A pod range does not match the addresses that a node has in it; see pod_ranges.go.
			canceled := isNode && p.role == ofRange && !p.peer.IsSingleIP()
			if !canceled && p.kind >= least && p.covers(protocol, port) {
				c.applyMatch(p)
			}
		}
	}
	applyAll(singles)
	for _, bits := range l.bits {
		if p, err := a.Prefix(bits); err == nil {
			applyAll(l.blocks[p])
		}
	}
	s := c.deciding()
	if s.rank == rankLast {
		return decided{allow: l.open && least == byAddress, place: rankLast}
	}
	return decided{allow: s.action != ActionDeny, rule: s.rule, byRule: true, place: placeOf(s == &c.admin, s.rank)}
}

// placeOf maps a tier and a rank to one number that orders all rules. Admin rules get negative numbers, so they come first.
func placeOf(admin bool, rank int32) int32 {
	if admin {
		return rank - rankLast
	}
	return rank
}
