package policy

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// element is an allowed entry for the kernel, with the holes to subtract from it.
type element struct {
	Entry
	holes []netip.Prefix
}

// appendTo appends the entries that remain of e without its holes.
func (e *element) appendTo(out []Entry) []Entry {
	if len(e.holes) == 0 {
		return append(out, e.Entry)
	}
	for _, part := range identity.Subtract(e.Peer, identity.Union(e.holes)) {
		x := e.Entry
		x.Peer = part
		out = append(out, x)
	}
	return out
}

// resolution converts ordered matches, where the first match wins, to the kernel's form: allowed entries, and denied
// entries that override them.
//
// Blocks are either nested or disjoint, so in sorted order each block follows the blocks that enclose it. It only needs
// to express how it differs from the innermost one:
//
//   - A newly allowed port range becomes an allowed entry.
//   - A newly denied range becomes a denied entry, if nothing inside the block is allowed again.
//   - Otherwise a newly denied range becomes a hole in the enclosing element.
//
// A denied block therefore never contains an allowed one, and a workload in a denied block costs one element. The number
// of elements is proportional to the number of rules, regardless of nesting.
type resolution struct {
	open    bool        // the side is not isolated, so the default allows
	base    [2]*element // for an open side, the element that allows everything, by family
	allowed []*element
	denied  []Entry
	blocked []*element // denials that override DNS names, except in their holes
	names   []nameMatch
	places  []precedence   // the positions of the name rules in the order of evaluation
	scratch [2][]portRange // buffers that single reuses for each address
	blocks  map[netip.Prefix]*block

	holed     map[netip.Addr]bool // single addresses that are holes in an element; occurs only with DNS names
	readOnly  bool                // the elements belong to another resolution and must not be modified
	namesVary bool                // which names are effective depends on matches of single addresses
}

// addHole cuts a block or an address out of an element.
func (f *resolution) addHole(e *element, p netip.Prefix) {
	if p.IsSingleIP() {
		if f.holed == nil {
			f.holed = map[netip.Addr]bool{}
		}
		f.holed[p.Addr()] = true
	}
	if !f.readOnly {
		e.holes = append(e.holes, p)
	}
}

// isNearHole reports whether an address is a hole or is adjacent to one. Subtracting a hole may
// leave the adjacent address as an entry of its own.
func (f *resolution) isNearHole(a netip.Addr) bool {
	return f.holed[a] || f.holed[a.Next()] || f.holed[a.Prev()]
}

// RuleOpen is the rule name of entries that are allowed by default. It is used when an open side is compiled as a list
// of allowed entries.
const RuleOpen = "not isolated"

// block is a prefix that may enclose later matches.
type block struct {
	prefix     netip.Prefix
	portRanges []portRange
	matches    []ruleMatch // the matches of exactly this prefix

	denies        bool         // the block has newly denied ranges, whose entries depend on whether an address inside it is allowed
	allowedInside netip.Prefix // one prefix inside the block that is allowed, if there is any
}

// resolve converts matches to a Side. It sorts raw.
func resolve(v *identity.View, raw []ruleMatch, names []nameMatch, isolated bool) (*resolution, Side) {
	f := &resolution{open: !isolated, names: names, blocks: map[netip.Prefix]*block{}}
	for _, p := range identity.Everything {
		f.base[familyOfAddr(p.Addr())] = &element{Entry: Entry{Peer: p, Rule: RuleOpen}}
	}
	slices.SortFunc(raw, compareMatches)
	inner := allowsInside(raw)
	f.removeShadowedNames(raw)
	var stack []*block // the blocks that enclose the current prefix, outermost first
	for len(raw) > 0 {
		own := firstPeerMatches(raw)
		raw = raw[len(own):]
		p := own[0].peer
		for len(stack) > 0 && !stack[len(stack)-1].prefix.Overlaps(p) {
			stack = stack[:len(stack)-1]
		}
		enclosing := defaultRanges(f.open, f.base[familyOfAddr(p.Addr())])
		if len(stack) > 0 {
			enclosing = stack[len(stack)-1].portRanges
		}
		if p.IsSingleIP() {
			f.single(p, v.Owner(p.Addr()) != nil, own, enclosing)
		} else {
			x := &block{prefix: p, allowedInside: inner[p], matches: slices.Clone(own)}
			f.block(x, own, enclosing)
			stack = append(stack, x)
			f.blocks[p] = x
		}
	}
	return f, f.side(isolated)
}

// firstPeerMatches returns the leading matches that have the same peer.
func firstPeerMatches(sorted []ruleMatch) []ruleMatch {
	n := 1
	for n < len(sorted) && sorted[n].peer == sorted[0].peer {
		n++
	}
	return sorted[:n]
}

func familyOfAddr(a netip.Addr) int {
	return familyIndex(!a.Is4())
}

func compareMatches(a, b ruleMatch) int {
	return cmp.Or(
		identity.ComparePrefixes(a.peer, b.peer),
		int(a.protocol)-int(b.protocol),
		int(a.low)-int(b.low),
		int(b.high)-int(a.high),
		cmp.Compare(a.rank, b.rank),
	)
}

// allowsInside maps each block to a prefix inside it that has an Allow or Pass match. It prefers
// blocks to single addresses.
func allowsInside(raw []ruleMatch) map[netip.Prefix]netip.Prefix {
	out := map[netip.Prefix]netip.Prefix{}
	var stack []netip.Prefix // the blocks that enclose the current match, outermost first
	for i := range raw {
		p := raw[i].peer
		for len(stack) > 0 && !stack[len(stack)-1].Overlaps(p) {
			stack = stack[:len(stack)-1]
		}
		if raw[i].action != ActionDeny {
			for k := len(stack) - 1; k >= 0; k-- {
				recorded, known := out[stack[k]]
				improves := recorded.IsSingleIP() && !p.IsSingleIP()
				if known && !improves {
					break // the enclosing blocks already have such a prefix
				}
				if stack[k] != p {
					out[stack[k]] = p
				}
			}
		}
		onStack := len(stack) > 0 && stack[len(stack)-1] == p
		if !p.IsSingleIP() && !onStack {
			stack = append(stack, p)
		}
	}
	return out
}

// block derives the port ranges of a block from those of the enclosing one.
func (f *resolution) block(x *block, own []ruleMatch, enclosing []portRange) {
	p := x.prefix
	portRanges := refine(enclosing, cutsOf(own), make([]portRange, 0, len(enclosing)+2*len(own)))
	for i := range own {
		apply(portRanges, &own[i])
	}
	f.reopen(p, portRanges, true)
	afterNames := f.deniedAfterNames(portRanges)
	x.denies = !afterNames && slices.ContainsFunc(portRanges, f.needsDenyEntry)
	if afterNames || x.allowedInside.IsValid() {
		f.punchHoles(p, portRanges)
		f.blockedNames(p, portRanges)
	} else {
		f.deny(p, portRanges)
	}
	f.allow(p, portRanges)
	x.portRanges = portRanges
}

// punchHoles cuts p out of the elements that cover its denied port ranges.
func (f *resolution) punchHoles(p netip.Prefix, portRanges []portRange) {
	for i := range portRanges {
		e := portRanges[i].covered
		if portRanges[i].allowed() || e == nil || portRanges[i].denied {
			continue
		}
		f.addHole(e, p)
		for k := range portRanges {
			if portRanges[k].covered == e {
				portRanges[k].covered = nil
			}
		}
	}
}

// single adds the entries by which an address differs from its enclosing block. own has the matches of the address, and
// ofWorkload says whether a workload owns it. Most matches are for single addresses, so it reuses its buffers.
//
// A DNS name never allows the address of a workload, so a denied entry is enough for a workload. Other addresses need a
// hole instead if a name may still allow them.
func (f *resolution) single(p netip.Prefix, ofWorkload bool, own []ruleMatch, enclosing []portRange) {
	touched := f.scratch[0][:0]
	if len(f.names) > 0 {
		touched = append(touched, enclosing...) // a hole affects all port ranges
	} else {
		touched = touchedRanges(enclosing, own, touched)
	}
	portRanges := refine(touched, cutsOf(own), f.scratch[1][:0])
	f.scratch = [2][]portRange{touched, portRanges}
	if slices.ContainsFunc(own, isNodeMarker) {
		f.withoutRanges(p.Addr(), portRanges)
	}
	for i := range own {
		apply(portRanges, &own[i])
	}
	f.reopen(p, portRanges, !ofWorkload)
	if !ofWorkload && f.deniedAfterNames(portRanges) {
		f.punchHoles(p, portRanges)
	}
	allProtocols := own[0].protocol == identity.AnyProtocol
	if allProtocols && (ofWorkload || !f.namesMayAllow(portRanges)) {
		last := &portRanges[len(portRanges)-1]
		whole := Entry{Peer: p, Rule: last.rule()}
		if last.allowed() && slices.ContainsFunc(portRanges, needsAllowEntry) {
			// Allow the whole address and deny the exceptions. That fits in hash sets, whereas port ranges would not.
			f.addAllowed(whole, portRanges)
		}
		anyAllowed := slices.ContainsFunc(portRanges, func(c portRange) bool { return c.allowed() })
		if !anyAllowed && slices.ContainsFunc(portRanges, f.needsDenyEntry) {
			f.denied = append(f.denied, whole)
			return
		}
	}
	f.deny(p, portRanges)
	f.allow(p, portRanges)
}

// needsAllowEntry reports whether policy allows a port range that no entry covers yet.
func needsAllowEntry(c portRange) bool { return c.allowed() && c.covered == nil }

// needsDenyEntry reports whether policy denies a port range that the entries so far would still
// allow.
func (f *resolution) needsDenyEntry(c portRange) bool {
	if c.allowed() || c.denied || c.blocked != nil {
		return false
	}
	return c.covered != nil || f.overridesNames(&c)
}

// deny adds entries for the ranges that are denied here but allowed by the enclosing block.
func (f *resolution) deny(p netip.Prefix, portRanges []portRange) {
	emitRuns(p, portRanges, f.needsDenyEntry, func(e Entry, part []portRange) {
		f.denied = append(f.denied, e)
		for i := range part {
			part[i].denied = true
		}
	})
}

// allow adds entries for the ranges that are allowed here but not by the enclosing block.
func (f *resolution) allow(p netip.Prefix, portRanges []portRange) {
	emitRuns(p, portRanges, needsAllowEntry, f.addAllowed)
}

// addAllowed adds an entry, and records it as the one that covers the port ranges.
func (f *resolution) addAllowed(e Entry, portRanges []portRange) {
	x := &element{Entry: e}
	f.allowed = append(f.allowed, x)
	for i := range portRanges {
		portRanges[i].covered = x
	}
}

// emitRuns emits entries for the selected port ranges, merging adjacent ones of the same rule.
// Single ports of a single address are not merged, because a hash set is cheaper than a range.
func emitRuns(p netip.Prefix, portRanges []portRange, selected func(portRange) bool, emit func(Entry, []portRange)) {
	for i := 0; i < len(portRanges); {
		if !selected(portRanges[i]) {
			i++
			continue
		}
		run := portRanges[i]
		rule := run.rule()
		j := i + 1
		for ; j < len(portRanges); j++ {
			next := &portRanges[j]
			if !selected(*next) || !run.continuedBy(next) || next.rule() != rule {
				break
			}
			singlePorts := run.low == run.high && next.low == next.high && identity.Protocol(run.from).HasPorts()
			if singlePorts && p.IsSingleIP() {
				break
			}
			run.to = next.to
			run.high = next.high
		}
		if e, ok := run.entry(); ok {
			e.Peer = p
			e.Rule = rule
			emit(e, portRanges[i:j])
		}
		i = j
	}
}

// side assembles the result. An open side with a hole is turned into an isolated side that lists
// all allowed traffic.
func (f *resolution) side(isolated bool) Side {
	out := Side{Isolated: isolated, Names: nameEntries(f.names)}
	entries := make([]Entry, 0, len(f.allowed))
	if f.open && (len(f.base[0].holes) > 0 || len(f.base[1].holes) > 0) {
		out.Isolated = true
		f.allowed = append(f.allowed, f.base[0], f.base[1])
	}
	for _, e := range f.allowed {
		entries = e.appendTo(entries)
	}
	for _, e := range f.blocked {
		f.denied = e.appendTo(f.denied)
	}
	if !out.Isolated {
		// An open side lists no allowed entries.
		entries = nil
		out.Names = nil
	}
	out.Entries = ListOf(entries...)
	out.Denied = ListOf(f.denied...)
	return out
}

// compareEntries orders entries by peer, protocol, ports and rule. A block precedes the prefixes
// inside it.
func compareEntries(a, b Entry) int {
	return cmp.Or(
		identity.ComparePrefixes(a.Peer, b.Peer),
		int(a.Protocol)-int(b.Protocol),
		int(a.EndProtocol)-int(b.EndProtocol),
		int(a.Port)-int(b.Port),
		int(b.EndPort)-int(a.EndPort),
		strings.Compare(a.Rule, b.Rule),
	)
}
