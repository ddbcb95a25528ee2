package policy

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// DNS names have no addresses at compile time; a kernel set is filled as DNS responses arrive.
// Addresses in that set are allowed unless Side.Denied lists them. A Deny rule that precedes a name
// rule must therefore be in Side.Denied. One that follows it only needs to be absent from
// Side.Entries.

// before reports whether s is evaluated before o.
func (s precedence) before(o precedence) bool {
	if s.admin != o.admin {
		return s.admin
	}
	return s.rank < o.rank
}

// removeShadowedNames removes the names that can never take effect because an earlier rule denies
// all addresses. It records the positions of the remaining names in f.places.
func (f *resolution) removeShadowedNames(raw []ruleMatch) {
	hasPassRule := slices.ContainsFunc(raw, func(p ruleMatch) bool { return p.action == ActionPass })
	f.names = slices.DeleteFunc(f.names, func(n nameMatch) bool {
		if n.action != ActionAllow {
			return true
		}
		if hasPassRule {
			return false // a Pass rule may exempt some addresses from the denial
		}
		for _, family := range identity.Everything {
			if !slices.ContainsFunc(raw, func(m ruleMatch) bool { return m.peer == family && m.shadows(n) }) {
				return false
			}
		}
		return true
	})
	for _, n := range f.names {
		if !slices.Contains(f.places, n.precedence.position()) {
			f.places = append(f.places, n.precedence.position())
		}
	}
}

// shadows reports whether p is an unconditional denial that precedes a name and covers all of its ports.
func (p *ruleMatch) shadows(n nameMatch) bool {
	if p.scope != anywhere || p.action != ActionDeny || !p.before(n.precedence) {
		return false
	}
	return p.covers(n.Protocol, n.Port) && p.covers(n.Protocol, n.EndPort)
}

// deniesWorldBefore reports whether a rule that precedes a name denies the world on all of its ports. The name can then
// allow nothing, because it only matches addresses of the world.
func (l *orderedRules) deniesWorldBefore(n nameMatch) (denied bool) {
	covers := func(x ports) bool {
		return x.name == "" && x.protocol == n.Protocol && x.low <= n.Port && n.EndPort <= x.high
	}
	isWholeWorld := func(p peer) bool { return p.isWorld() && !p.external }
	l.each(func(r *rule, admin bool, rank int32) {
		position := precedence{rank: rank, admin: admin}
		if denied || r.action != ActionDeny || !position.before(n.precedence) {
			return
		}
		coversPorts := len(r.ports) == 0 || slices.ContainsFunc(r.ports, covers)
		denied = coversPorts && slices.ContainsFunc(r.peers, isWholeWorld)
	})
	return denied && !l.passes()
}

// passes reports whether any rule has the action Pass.
func (l *orderedRules) passes() bool {
	return slices.ContainsFunc(slices.Concat(l.admin, l.baseline), func(r *rule) bool { return r.action == ActionPass })
}

// position returns s with only the fields that determine the order of evaluation.
func (s precedence) position() precedence { return precedence{rank: s.rank, admin: s.admin} }

// overridesNames reports whether the denial of a port range takes precedence over a name rule, in
// which case the kernel's set of resolved names would wrongly allow the range. All names share one
// set, so one such name rule is enough. This errs toward denying.
func (f *resolution) overridesNames(c *portRange) bool {
	for _, n := range f.places {
		switch {
		case n.admin && c.admin.rank < n.rank: // an earlier admin rule denies or passes the range
			return true
		case !n.admin && (c.deciding() == &c.admin || c.rest.rank < n.rank): // the admin tier or an earlier rule decides
			return true
		}
	}
	return false
}

// deniedAfterNames reports whether a newly denied range is denied by a rule that comes after all
// name rules. A name may then still allow an address in the block, so the range must not be added
// to Denied.
func (f *resolution) deniedAfterNames(portRanges []portRange) bool {
	deniedLater := func(c portRange) bool { return f.needsDenyEntry(c) && !f.overridesNames(&c) }
	return len(f.names) > 0 && slices.ContainsFunc(portRanges, deniedLater)
}

// namesMayAllow reports whether a name may allow any of the denied ranges.
func (f *resolution) namesMayAllow(portRanges []portRange) bool {
	deniedLater := func(c portRange) bool { return !c.allowed() && !f.overridesNames(&c) }
	return len(f.names) > 0 && slices.ContainsFunc(portRanges, deniedLater)
}

// blockedNames records the port ranges of a block that are denied before a name rule applies, so that resolved names
// cannot allow them. The enclosing block must not allow these ranges. Addresses in the block that are allowed again
// become holes; see reopen.
func (f *resolution) blockedNames(p netip.Prefix, portRanges []portRange) {
	blocksName := func(c portRange) bool { return f.needsDenyEntry(c) && slices.ContainsFunc(f.names, c.overlaps) }
	emitRuns(p, portRanges, blocksName, func(e Entry, part []portRange) {
		x := &element{Entry: e}
		f.blocked = append(f.blocked, x)
		for i := range part {
			part[i].blocked = x
		}
	})
}

// overlaps reports whether a name is allowed on any port of the range.
func (c *portRange) overlaps(n nameMatch) bool {
	if n.Protocol == identity.AnyProtocol {
		return true
	}
	hasProtocol := c.from <= uint8(n.Protocol) && uint8(n.Protocol) <= c.to
	return hasProtocol && c.low <= n.EndPort && n.Port <= c.high
}

// reopen cuts p out of the enclosing elements that blockedNames recorded, for the ranges in which p
// is allowed or a name may allow it.
func (f *resolution) reopen(p netip.Prefix, portRanges []portRange, namesApply bool) {
	for i := range portRanges {
		c := &portRanges[i]
		e := c.blocked
		if e == nil {
			continue
		}
		mayBeAllowed := c.allowed() || (namesApply && !f.overridesNames(c))
		if !mayBeAllowed {
			continue
		}
		f.addHole(e, p)
		for k := range portRanges {
			if portRanges[k].blocked == e {
				portRanges[k].blocked = nil
			}
		}
	}
}

func nameEntries(names []nameMatch) []NameEntry {
	out := make([]NameEntry, 0, len(names))
	for _, n := range names {
		out = append(out, n.NameEntry)
	}
	slices.SortFunc(out, func(a, b NameEntry) int {
		return cmp.Or(
			strings.Compare(a.Name, b.Name),
			int(a.Protocol)-int(b.Protocol),
			int(a.Port)-int(b.Port),
			int(a.EndPort)-int(b.EndPort),
			strings.Compare(a.Rule, b.Rule),
		)
	})
	return slices.CompactFunc(out, func(a, b NameEntry) bool {
		a.Rule = b.Rule // entries that differ only in their rule are duplicates; a is a copy
		return a == b
	})
}

// passesAndDeniesBlocks reports whether there are both a Pass rule and a Deny rule for a whole address family. Only then
// can the result of [resolution.removeShadowedNames] depend on the peers of the Pass rule.
func (l *orderedRules) passesAndDeniesBlocks(matches *lookup) bool {
	denies := func(m ruleMatch) bool { return m.action == ActionDeny }
	return l.passes() && slices.ContainsFunc(matches.blocks[identity.Everything[0]], denies)
}
