package policy

import (
	"cmp"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// portRange is a range of protocols, or of one protocol's ports or ICMP types, that has one verdict in a block.
type portRange struct {
	from, to  uint8 // first and last protocol
	low, high uint16
	admin     decider  // the first match of the admin tier
	rest      decider  // the first match of the other tiers, or the default
	covered   *element // the allowed entry that covers this range, or nil
	denied    bool     // an enclosing block already has a denied entry for this range
	blocked   *element // the element that keeps resolved DNS names from allowing this range

	scope scope // the highest scope among its matches
	// While scope is externalOnly, these hold the values that admin and rest would have without the external matches.
	clusterAdmin, clusterRest decider
}

// decider is the match that decides a port range in one tier.
type decider struct {
	rank   int32
	action Action
	rule   string
}

// applyMatch applies a match. The result does not depend on the order of calls.
//
// External matches are applied provisionally: the first one saves the deciders, and a cluster marker restores them.
func (c *portRange) applyMatch(p *ruleMatch) {
	switch {
	case p.scope == anywhere:
		p.improve(&c.admin, &c.rest)
		p.improve(&c.clusterAdmin, &c.clusterRest)
	case c.scope == clusterMarker: // an earlier marker cancels external matches, and a second marker changes nothing
	case p.scope == externalOnly:
		if c.scope == anywhere {
			c.clusterAdmin = c.admin
			c.clusterRest = c.rest
		}
		p.improve(&c.admin, &c.rest)
	case c.scope == externalOnly: // p is a clusterMarker, which cancels the external matches
		c.admin = c.clusterAdmin
		c.rest = c.clusterRest
	}
	c.scope = max(c.scope, p.scope)
}

// improve replaces the decider of the match's tier if the match precedes it.
func (p *ruleMatch) improve(admin, rest *decider) {
	s := rest
	if p.admin {
		s = admin
	}
	if p.rank < s.rank {
		*s = decider{p.rank, p.action, p.rule}
	}
}

// deciding returns the match of the admin tier, unless there is none or it passes to the other tiers.
func (c *portRange) deciding() *decider {
	if c.admin.rank < rankLast && c.admin.action != ActionPass {
		return &c.admin
	}
	return &c.rest
}

// rule returns the name of the deciding rule, or of the Pass rule that led to the default.
func (c *portRange) rule() string {
	passed := ""
	if c.admin.rank < rankLast {
		passed = c.admin.rule
	}
	return cmp.Or(c.deciding().rule, passed, RuleOpen)
}

// allowed reports whether the range is allowed. A Pass in the baseline tier leads to the default,
// which allows.
func (c *portRange) allowed() bool { return c.deciding().action != ActionDeny }

// defaultRanges returns one range for all protocols and ports, with the default verdict.
func defaultRanges(open bool, base *element) []portRange {
	c := portRange{to: 255, high: 65535, admin: decider{rank: rankLast}, rest: decider{rank: rankLast, action: ActionDeny}}
	if open {
		c.rest.action = ActionAllow
		c.covered = base
	}
	return []portRange{c}
}

// cuts are the ports at which matches begin or end, sorted by protocol and port.
type cuts []cut

type cut struct {
	protocol uint8
	port     uint16 // the first port of a range; a cut at 0 only separates the protocol from its neighbors
}

func cutsOf(ruleMatches []ruleMatch) cuts {
	var out cuts
	for i := range ruleMatches {
		p := &ruleMatches[i]
		if p.protocol == identity.AnyProtocol {
			continue
		}
		out = append(out, cut{uint8(p.protocol), p.low})
		if p.high < 65535 {
			out = append(out, cut{uint8(p.protocol), p.high + 1})
		}
	}
	slices.SortFunc(out, func(a, b cut) int { return cmp.Or(int(a.protocol)-int(b.protocol), int(a.port)-int(b.port)) })
	return slices.Compact(out)
}

// refine splits port ranges at the cuts.
func refine(portRanges []portRange, at cuts, out []portRange) []portRange {
	for _, c := range portRanges {
		for len(at) > 0 && at[0].protocol < c.from {
			at = at[1:]
		}
		out = c.split(at, out)
	}
	return out
}

// split appends to out the parts of c between the cuts, which must start at c's first protocol or later.
func (c portRange) split(at cuts, out []portRange) []portRange {
	for len(at) > 0 && at[0].protocol <= c.to {
		protocol := at[0].protocol
		if protocol > c.from {
			before := c
			before.to = protocol - 1
			out = append(out, before)
		}
		single := c
		single.from = protocol
		single.to = protocol
		for len(at) > 0 && at[0].protocol == protocol {
			out = single.cutAt(at[0].port, out)
			at = at[1:]
		}
		out = append(out, single)
		if protocol == c.to {
			return out
		}
		c.from = protocol + 1
	}
	return append(out, c)
}

// cutAt appends the part of c below port to out, and leaves the rest in c.
func (c *portRange) cutAt(port uint16, out []portRange) []portRange {
	if port <= c.low || port > c.high {
		return out
	}
	before := *c
	before.high = port - 1
	c.low = port
	return append(out, before)
}

// apply applies a match to the port ranges that it covers, which must have been cut at its ends.
func apply(portRanges []portRange, p *ruleMatch) {
	if p.protocol == identity.AnyProtocol {
		for i := range portRanges {
			portRanges[i].applyMatch(p)
		}
		return
	}
	for i := firstAt(portRanges, uint8(p.protocol), p.low); i < len(portRanges); i++ {
		c := &portRanges[i]
		if c.from != uint8(p.protocol) || c.low > p.high {
			return
		}
		c.applyMatch(p)
	}
}

// firstAt returns the index of the first range that contains or follows a port.
func firstAt(portRanges []portRange, protocol uint8, port uint16) int {
	i, _ := slices.BinarySearchFunc(portRanges, 0, func(c portRange, _ int) int {
		endsBeforePort := c.from == protocol && c.to == protocol && c.high < port
		if c.to < protocol || endsBeforePort {
			return -1
		}
		return 1
	})
	return i
}

// touchedRanges appends to out the port ranges that any of the matches covers.
func touchedRanges(portRanges []portRange, ruleMatches []ruleMatch, out []portRange) []portRange {
	next := 0
	for i := range ruleMatches { // sorted by protocol and port
		p := &ruleMatches[i]
		if p.protocol == identity.AnyProtocol {
			return append(out[:0], portRanges...)
		}
		for j := max(next, firstAt(portRanges, uint8(p.protocol), p.low)); j < len(portRanges); j++ {
			c := &portRanges[j]
			if c.from > uint8(p.protocol) || (c.from == uint8(p.protocol) && c.low > p.high) {
				break
			}
			out = append(out, *c)
			next = j + 1
		}
	}
	return out
}

// entry converts the range to an Entry. It returns false for protocol 0 and for ICMP types above 255.
func (c *portRange) entry() (Entry, bool) {
	switch {
	case c.from == 0 && c.to == 255:
		return Entry{}, true
	case c.from < c.to:
		return Entry{Protocol: identity.Protocol(c.from), EndProtocol: identity.Protocol(c.to)}, true
	}
	p := identity.Protocol(c.from)
	valid := c.from != 0 && (!p.IsICMP() || c.low <= 255)
	return Entry{Protocol: p, Port: c.low, EndPort: c.high}, valid
}

// continuedBy reports whether b directly follows a, so that one entry can cover both.
func (a *portRange) continuedBy(b *portRange) bool {
	if a.allPorts() && b.allPorts() {
		return int(a.to)+1 == int(b.from)
	}
	sameProtocol := a.from == a.to && b.from == b.to && a.from == b.from
	return sameProtocol && int(a.high)+1 == int(b.low)
}

func (c *portRange) allPorts() bool { return c.low == 0 && c.high == 65535 }
