package ruleset

import (
	"net/netip"
	"slices"
	"sync"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Entries is the input from which the sets of one direction are generated on demand. An update generates only the
// elements that differ, which is cheap for lists that share most of their structure.
type Entries struct {
	List   policy.List
	Except policy.List // denials; the exact entries of List that they cover are omitted

	Dir      policy.Direction
	grouping *grouping // the members of its groups are also omitted
}

// source is the [nft.ElementSource] of one set. It generates elements from the entries that have one of the given
// forms.
type source struct {
	*Entries
	addrFamily Family
	forms      []policy.Form

	once   sync.Once
	ranges []nft.Element // cached elements of an interval set
}

// The forms of the entries that belong in each of the four sets of [Family.entrySets].
var (
	portForms      = []policy.Form{policy.FormPort}
	wholePeerForms = []policy.Form{policy.FormPeer}
	blockForms     = []policy.Form{policy.FormBlock, policy.FormRange}
	typeForms      = []policy.Form{policy.FormTypes}
)

func (s Family) from(w *Entries, forms []policy.Form) *source {
	return &source{Entries: w, addrFamily: s, forms: forms}
}

// exact reports whether the set has exact keys, so that each entry becomes one element regardless of the other entries.
func (f *source) exact() bool { return f.forms[0] == policy.FormPort || f.forms[0] == policy.FormPeer }

func (f *source) Elements() []nft.Element {
	if f.exact() {
		return f.keys()
	}
	f.once.Do(func() { f.ranges = f.intervals() })
	return f.ranges
}

// keys returns all elements of a set of exact keys.
func (f *source) keys() []nft.Element {
	var p KeyBuilder
	if n := f.List.Has(f.addrFamily.V6, f.forms[0]); f.grouping == nil { // preallocate only without groups, which omit most entries
		p = KeyBuilder{make([]byte, 0, n*f.addrFamily.FlowKey().Size()), make([]int, 0, n)}
	}
	omitted := f.omitted()
	for e := range f.List.Of(f.addrFamily.V6, f.forms...) {
		if !omitted(e) {
			p.Entry(e)
		}
	}
	return p.Keys(false)
}

// omitted returns a function that reports whether an entry needs no element, because a peer group represents it or its
// port is denied.
func (f *source) omitted() func(policy.Entry) bool {
	grouped := f.grouping.memberFilter(f.Dir)
	if f.forms[0] != policy.FormPort {
		return grouped
	}
	denied := entryIndex{list: f.Except}
	return func(e policy.Entry) bool {
		return grouped(e) || denied.covers(Access{e.Peer.Addr(), e.Protocol, e.Port})
	}
}

// Entry appends the key of an exact entry.
func (p *KeyBuilder) Entry(e policy.Entry) {
	p.Addr(e.Peer.Addr())
	if e.Protocol != identity.AnyProtocol {
		p.Proto(uint8(e.Protocol))
		p.Port(e.Port)
	}
	p.Done()
}

// intervals returns all elements of an interval set.
func (f *source) intervals() []nft.Element {
	var intervals []interval
	types := f.forms[0] == policy.FormTypes
	grouped := f.omitted()
	for e := range f.List.Of(f.addrFamily.V6, f.forms...) {
		if !grouped(e) {
			intervals = appendInterval(intervals, e)
		}
	}
	var p KeyBuilder
	for _, b := range disjoint(intervals) {
		if p.Addr(b.lo); types {
			p.Proto(uint8(b.portLo))
		} else {
			p.Proto(b.protoLo)
			p.Port(b.portLo)
		}
		p.Done()
		if p.Addr(b.hi); types {
			p.Proto(uint8(min(b.portHi, 255)))
		} else {
			p.Proto(b.protoHi)
			p.Port(b.portHi)
		}
		p.Done()
	}
	return p.Keys(true)
}

// appendInterval appends the interval of an entry that is not exact.
func appendInterval(list []interval, e policy.Entry) []interval {
	switch types := e.Form() == policy.FormTypes; {
	case types && e.Port <= 255:
		return append(list, icmpInterval(e))
	case types:
		return list
	case e.EndProtocol != 0:
		b := intervalOf(e.Peer, identity.AnyProtocol, 0, 65535)
		b.protoLo = uint8(e.Protocol)
		b.protoHi = uint8(e.EndProtocol)
		return append(list, b)
	}
	return append(list, intervalOf(e.Peer, e.Protocol, e.Port, e.EndPort))
}

// difference lists the entries that are in only one of two Entries values.
type difference struct {
	list, except []policy.Entry // the differences in Entries.List and in Entries.Except
}

func newDifference(have, want *Entries) *difference {
	differ := func(a, b policy.List) []policy.Entry {
		removed, additions := a.Diff(b)
		return append(removed, additions...)
	}
	return &difference{differ(have.List, want.List), differ(have.Except, want.Except)}
}

// differenceOf is newDifference, computed once for each diff.
func differenceOf(have, want *Entries, memo map[any]any) *difference {
	key := [2]*Entries{have, want}
	d, known := memo[key].(*difference)
	if !known {
		d = newDifference(have, want)
		memo[key] = d
	}
	return d
}

// overlapped returns the entries of have and want whose peer is covered by a denial that was added or removed.
func (d *difference) overlapped(have, want *Entries) (out []policy.Entry) {
	for _, e := range d.except {
		out = slices.AppendSeq(slices.AppendSeq(out, have.List.Within(e.Peer)), want.List.Within(e.Peer))
	}
	return out
}

// belongs reports whether an entry belongs in this set.
func (f *source) belongs(e policy.Entry) bool {
	return e.Peer.Addr().Is6() == f.addrFamily.V6 && slices.Contains(f.forms, e.Form())
}

// diff returns the elements to delete from and to add to a set of exact keys, given the entries that may differ.
func (f *source) diff(want *source, some []policy.Entry) (del, add []nft.Element) {
	if !slices.ContainsFunc(some, f.belongs) {
		return nil, nil
	}
	var removed, additions KeyBuilder
	omittedBefore := f.omitted()
	omittedAfter := want.omitted()
	for _, e := range some {
		if !f.belongs(e) {
			continue
		}
		switch was, is := f.has(e, omittedBefore), want.has(e, omittedAfter); {
		case was && !is:
			removed.Entry(e)
		case is && !was:
			additions.Entry(e)
		}
	}
	return removed.Keys(false), additions.Keys(false)
}

// has reports whether the set has the key of an exact entry, regardless of the entry's rule name.
func (f *source) has(e policy.Entry, omitted func(policy.Entry) bool) bool {
	return slices.ContainsFunc(f.List.At(e.Peer.Addr()), func(o policy.Entry) bool {
		o.Rule = e.Rule
		return o == e
	}) && !omitted(e)
}

// Changes implements nft.ElementSource. The sets of one direction share the difference of their entries.
func (f *source) Changes(to nft.ElementSource, memo map[any]any) (del, add []nft.Element) {
	want := to.(*source)
	switch {
	case f.List.Len()+want.List.Len() == 0:
		return nil, nil
	case !f.grouping.sameGroups(want.grouping):
		return nft.DiffElements(f.Elements(), want.Elements())
	}
	d := differenceOf(f.Entries, want.Entries, memo)
	switch {
	case f.exact() && f.grouping == nil:
		return f.diff(want, slices.Concat(d.list, d.overlapped(f.Entries, want.Entries)))
	case f.exact():
		var some []policy.Entry
		for _, a := range f.grouping.changedPeers(want.grouping, memo) {
			some = append(append(some, f.List.At(a)...), want.List.At(a)...)
		}
		return f.diff(want, some)
	case f.intervalsDiffer(want, d, memo):
		return nft.DiffElements(f.Elements(), want.Elements())
	}
	return nil, nil
}

// intervalsDiffer reports whether an interval set may change. Peers that only enter or leave groups do not change it.
func (f *source) intervalsDiffer(want *source, d *difference, memo map[any]any) bool {
	if slices.ContainsFunc(d.list, func(e policy.Entry) bool { return f.belongs(e) && (f.grouping == nil || !e.Peer.IsSingleIP()) }) {
		return true
	}
	return f.grouping != nil && slices.ContainsFunc(f.grouping.changedPeers(want.grouping, memo), func(a netip.Addr) bool {
		return f.hasPeer(a) || want.hasPeer(a)
	})
}

// hasPeer reports whether the set has an element for an entry whose peer is the single address a.
func (f *source) hasPeer(a netip.Addr) bool {
	return slices.ContainsFunc(f.List.At(a), func(e policy.Entry) bool { return f.belongs(e) && !f.omitted()(e) })
}
