package ruleset

import (
	"iter"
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
	if f.grouping == nil { // preallocate only without groups, which omit most entries
		n := f.List.Has(f.addrFamily.V6, f.forms[0])
		p.Buf = make([]byte, 0, n*f.addrFamily.FlowKey().Size())
	}
	for e := range f.stored() {
		p.Entry(e)
	}
	return p.Keys(false)
}

// omits reports whether an entry needs no element, because the group of its peer represents it or its port is denied.
// group may be nil.
func (w *Entries) omits(e policy.Entry, group *PeerGroup) bool {
	form := e.Form()
	if group != nil && group.has(w.Dir, form) {
		return true
	}
	denied := entryIndex{list: w.Except}
	return form == policy.FormPort && w.Except.Len() > 0 && denied.covers(Access{e.Peer.Addr(), e.Protocol, e.Port})
}

// stored iterates over the entries that the set represents.
func (f *source) stored() iter.Seq[policy.Entry] {
	return func(yield func(policy.Entry) bool) {
		groupOf := f.grouping.groupFinder(f.Dir)
		for entries := range f.List.Peers(f.addrFamily.V6, f.forms...) {
			group := groupOf(entries)
			if group != nil && f.exact() && group.has(f.Dir, f.forms[0]) {
				continue // omits would reject each entry
			}
			for _, e := range entries {
				if f.belongs(e) && !f.omits(e, group) && !yield(e) {
					return
				}
			}
		}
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
	for e := range f.stored() {
		intervals = appendInterval(intervals, e)
	}
	var p KeyBuilder
	for _, b := range disjoint(intervals) {
		p.Addr(b.lo)
		if types { // an ICMP type is encoded like a protocol, in one byte
			p.Proto(uint8(b.portLo))
		} else {
			p.Proto(b.protoLo)
			p.Port(b.portLo)
		}
		p.Done()
		p.Addr(b.hi)
		if types {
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
	case types: // no ICMP type is above 255
		return list
	case e.EndProtocol != 0:
		b := intervalOf(e.Peer, identity.AnyProtocol, 0, 65535)
		b.protoLo = uint8(e.Protocol)
		b.protoHi = uint8(e.EndProtocol)
		return append(list, b)
	}
	return append(list, intervalOf(e.Peer, e.Protocol, e.Port, e.EndPort))
}

// belongs reports whether an entry belongs in this set.
func (f *source) belongs(e policy.Entry) bool {
	return e.Peer.Addr().Is6() == f.addrFamily.V6 && slices.Contains(f.forms, e.Form())
}

// keysOf returns the elements for those of some exact entries that belong in the set.
func (f *source) keysOf(entries []policy.Entry) []nft.Element {
	var p KeyBuilder
	for _, e := range entries {
		if f.belongs(e) {
			p.Entry(e)
		}
	}
	return p.Keys(false)
}

// mayChange reports whether a set like this one may have other elements for want than for have.
func (f *source) mayChange(have, want *Entries, memo map[any]any) bool {
	present := func(form policy.Form) bool {
		return have.List.Has(f.addrFamily.V6, form)+want.List.Has(f.addrFamily.V6, form) > 0
	}
	switch {
	case !slices.ContainsFunc(f.forms, present):
		return false
	case !have.grouping.sameGroups(want.grouping):
		return true
	}
	c := changesOf(have, want, memo)
	return slices.ContainsFunc(c.removed, f.belongs) || slices.ContainsFunc(c.added, f.belongs)
}

// Changes implements nft.ElementSource.
func (f *source) Changes(to nft.ElementSource, memo map[any]any) (del, add []nft.Element) {
	want := to.(*source)
	switch {
	case !f.mayChange(f.Entries, want.Entries, memo):
		return nil, nil
	case !f.exact() || !f.grouping.sameGroups(want.grouping):
		return nft.DiffElements(f.Elements(), want.Elements())
	}
	c := changesOf(f.Entries, want.Entries, memo)
	return f.keysOf(c.removed), f.keysOf(c.added)
}
