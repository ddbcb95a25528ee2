package ruleset

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The sets of a direction are generated from the same entries. An update compares the entries once, and each set then
// picks its own changes from the result.

// difference lists the entries that are in only one of two Entries values.
type difference struct {
	list, except []policy.Entry // the differences in Entries.List and in Entries.Except

	changes *entryChanges // nil until changesOf needs them
}

// differenceOf compares two Entries values, once for each memo.
func differenceOf(have, want *Entries, memo map[any]any) *difference {
	key := [2]*Entries{have, want}
	d, known := memo[key].(*difference)
	if !known {
		d = &difference{list: inOnlyOne(have.List, want.List), except: inOnlyOne(have.Except, want.Except)}
		memo[key] = d
	}
	return d
}

func inOnlyOne(a, b policy.List) []policy.Entry {
	removed, added := a.Diff(b)
	if len(removed) == 0 { // avoids a copy
		return added
	}
	return append(removed, added...)
}

// appendChangedPeers appends the single addresses whose entries differ, or are covered by a denial that differs.
func appendChangedPeers(out []netip.Addr, have, want *Entries, memo map[any]any) []netip.Addr {
	if have.List.Len()+want.List.Len() == 0 {
		return out
	}
	add := func(e policy.Entry) {
		if e.Peer.IsSingleIP() {
			out = append(out, e.Peer.Addr())
		}
	}
	d := differenceOf(have, want, memo)
	for _, e := range d.list {
		add(e)
	}
	for _, denial := range d.except {
		for _, list := range []policy.List{have.List, want.List} {
			for e := range list.Within(denial.Peer) {
				add(e)
			}
		}
	}
	return out
}

// changedPeers returns the sorted addresses whose signature may differ between two versions of the sides.
func changedPeers(was, is []Side, memo map[any]any) (out []netip.Addr) {
	for i := range was {
		out = appendChangedPeers(out, was[i].Allowed, is[i].Allowed, memo)
	}
	return sortedAddrs(out)
}

func sortedAddrs(addrs []netip.Addr) []netip.Addr {
	slices.SortFunc(addrs, netip.Addr.Compare)
	return slices.Compact(addrs)
}

// move is a peer whose permissions may have changed, with its group before and after. Nil is no group.
type move struct {
	peer     netip.Addr
	from, to *PeerGroup
}

// moves returns the peers that may differ between two groupings, sorted. It computes them once for each memo.
func (g *grouping) moves(to *grouping, memo map[any]any) []move {
	key := [2]*grouping{g, to}
	if out, known := memo[key].([]move); known {
		return out
	}
	peers := changedPeers(g.sides, to.sides, memo)
	out := make([]move, len(peers))
	before := newSigner(g.sides)
	after := newSigner(to.sides)
	for i, a := range peers {
		out[i] = move{a, g.groupOf(before.of(a)), to.groupOf(after.of(a))}
	}
	memo[key] = out
	return out
}

// entryChanges are the entries that stop or begin to be represented in the regular sets, without their rule names.
type entryChanges struct{ removed, added []policy.Entry }

// changesOf returns the changes between two Entries values with the same peer groups, once for each memo.
func changesOf(have, want *Entries, memo map[any]any) *entryChanges {
	d := differenceOf(have, want, memo)
	if d.changes != nil {
		return d.changes
	}
	c := &entryChanges{}
	var moves []move
	if have.grouping != nil {
		moves = have.grouping.moves(want.grouping, memo)
	} else {
		for _, a := range sortedAddrs(appendChangedPeers(nil, have, want, memo)) {
			moves = append(moves, move{peer: a})
		}
	}
	var before, after []policy.Entry
	for _, m := range moves {
		before = have.appendStored(before[:0], m.peer, m.from)
		after = want.appendStored(after[:0], m.peer, m.to)
		c.removed = appendMissing(c.removed, before, after)
		c.added = appendMissing(c.added, after, before)
	}
	for _, e := range d.list {
		if !e.Peer.IsSingleIP() { // blocks are in interval sets, which only need to know that they change
			c.added = append(c.added, e)
		}
	}
	d.changes = c
	return c
}

// appendStored fills an empty slice with the entries of a peer that the regular sets represent, sorted by comparePorts.
func (w *Entries) appendStored(out []policy.Entry, peer netip.Addr, group *PeerGroup) []policy.Entry {
	for _, e := range w.List.At(peer) {
		if !w.omits(e, group) {
			e.Rule = ""
			out = append(out, e)
		}
	}
	slices.SortFunc(out, comparePorts)
	return out
}

// appendMissing appends the entries of one peer that are in a but not in b, which is sorted by comparePorts.
func appendMissing(out, a, b []policy.Entry) []policy.Entry {
	for _, e := range a {
		if _, found := slices.BinarySearchFunc(b, e, comparePorts); !found {
			out = append(out, e)
		}
	}
	return out
}

func comparePorts(a, b policy.Entry) int {
	return cmp.Or(cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.EndProtocol, b.EndProtocol),
		cmp.Compare(a.Port, b.Port), cmp.Compare(a.EndPort, b.EndPort))
}
