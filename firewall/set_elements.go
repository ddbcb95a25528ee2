package firewall

import (
	"net/netip"
	"slices"
	"sync"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// written is what one direction's sets are made from, when somebody asks: a ruleset that takes the place
// of another asks only for what differs, and lists that share most of what they hold tell that at once.
type written struct {
	list policy.List
	but  policy.List // denied: what is exact in list and lies in here is left out

	dir      policy.Direction
	grouping *grouping // what its groups stand for is left out too
}

// source says which part of it a set holds.
type source struct {
	*written
	site  ruleFamily
	forms []policy.Form

	once   sync.Once
	ranges []Element // of an interval set, once somebody has asked
}

// What each of the four sets of a direction holds.
var (
	holdsPorts  = []policy.Form{policy.FormPort}
	holdsPeers  = []policy.Form{policy.FormPeer}
	holdsBlocks = []policy.Form{policy.FormBlock, policy.FormRange}
	holdsTypes  = []policy.Form{policy.FormTypes}
)

func (s ruleFamily) from(w *written, forms []policy.Form) *source {
	return &source{written: w, site: s, forms: forms}
}

// exact says that each entry is one element, whatever the others are.
func (f *source) exact() bool { return f.forms[0] == policy.FormPort || f.forms[0] == policy.FormPeer }

func (f *source) Elements() []Element {
	if f.exact() {
		return f.keys()
	}
	f.once.Do(func() { f.ranges = f.intervals() })
	return f.ranges
}

// keys makes all elements of a set of exact keys.
func (f *source) keys() []Element {
	var p packing
	if n := f.list.Has(f.site.v6, f.forms[0]); f.grouping == nil { // otherwise most entries are omitted
		p = packing{make([]byte, 0, n*f.site.flowKey().Size()), make([]int, 0, n)}
	}
	omitted := f.omitted()
	for e := range f.list.Of(f.site.v6, f.forms...) {
		if !omitted(e) {
			p.entry(e)
		}
	}
	return p.keys(false)
}

// omitted returns a function that reports whether an entry is left out: it is in a group, or it is a denied port.
func (f *source) omitted() func(policy.Entry) bool {
	grouped := f.grouping.holder(f.dir)
	if f.forms[0] != policy.FormPort {
		return grouped
	}
	denied := newNamed(f.but)
	return func(e policy.Entry) bool { return grouped(e) || denied.names(right{e.Peer.Addr(), e.Protocol, e.Port}) }
}

// entry packs the key of an exact one.
func (p *packing) entry(e policy.Entry) {
	p.addr(e.Peer.Addr())
	if e.Protocol != identity.AnyProtocol {
		p.proto(uint8(e.Protocol))
		p.port(e.Port)
	}
	p.done()
}

// intervals makes all elements of an interval set.
func (f *source) intervals() []Element {
	var intervals []interval
	types, grouped := f.forms[0] == policy.FormTypes, f.omitted()
	for e := range f.list.Of(f.site.v6, f.forms...) {
		if !grouped(e) {
			intervals = appendInterval(intervals, e)
		}
	}
	var p packing
	for _, b := range disjoint(intervals) {
		if p.addr(b.lo); types {
			p.proto(uint8(b.portLo))
		} else {
			p.proto(b.protoLo)
			p.port(b.portLo)
		}
		p.done()
		if p.addr(b.hi); types {
			p.proto(uint8(min(b.portHi, 255)))
		} else {
			p.proto(b.protoHi)
			p.port(b.portHi)
		}
		p.done()
	}
	return p.keys(true)
}

// appendInterval appends what an entry that is not exact covers.
func appendInterval(list []interval, e policy.Entry) []interval {
	switch types := e.Form() == policy.FormTypes; {
	case types && e.Port <= 255:
		return append(list, icmpInterval(e))
	case types:
		return list
	case e.EndProtocol != 0:
		b := intervalOf(e.Peer, identity.AnyProtocol, 0, 65535)
		b.protoLo, b.protoHi = uint8(e.Protocol), uint8(e.EndProtocol)
		return append(list, b)
	}
	return append(list, intervalOf(e.Peer, e.Protocol, e.Port, e.EndPort))
}

// difference is in what two of them differ.
type difference struct {
	list, but []policy.Entry
}

func newDifference(have, want *written) *difference {
	differ := func(a, b policy.List) []policy.Entry {
		gone, come := a.Diff(b)
		return append(gone, come...)
	}
	return &difference{differ(have.list, want.list), differ(have.but, want.but)}
}

// differenceOf is newDifference, computed once for each diff.
func differenceOf(have, want *written, memo map[any]any) *difference {
	key := [2]*written{have, want}
	d, known := memo[key].(*difference)
	if !known {
		d = newDifference(have, want)
		memo[key] = d
	}
	return d
}

// overlapped returns the entries of both lists that lie within a denial that differs.
func (d *difference) overlapped(have, want *written) (out []policy.Entry) {
	for _, e := range d.but {
		out = slices.AppendSeq(slices.AppendSeq(out, have.list.Within(e.Peer)), want.list.Within(e.Peer))
	}
	return out
}

// about reports whether an entry belongs in this set.
func (f *source) about(e policy.Entry) bool {
	return e.Peer.Addr().Is6() == f.site.v6 && slices.Contains(f.forms, e.Form())
}

// diff tells what to take out of a set of exact keys and what to put in, given the entries that may be in only one.
func (f *source) diff(want *source, some []policy.Entry) (del, add []Element) {
	if !slices.ContainsFunc(some, f.about) {
		return nil, nil
	}
	var gone, come packing
	butHave, butWant := f.omitted(), want.omitted()
	for _, e := range some {
		if !f.about(e) {
			continue
		}
		switch was, is := f.has(e, butHave), want.has(e, butWant); {
		case was && !is:
			gone.entry(e)
		case is && !was:
			come.entry(e)
		}
	}
	return gone.keys(false), come.keys(false)
}

// has says whether the key of an exact entry is an element, whatever its rule is called.
func (f *source) has(e policy.Entry, omitted func(policy.Entry) bool) bool {
	return slices.ContainsFunc(f.list.At(e.Peer.Addr()), func(o policy.Entry) bool {
		o.Rule = e.Rule
		return o == e
	}) && !omitted(e)
}

// Changes implements nft.ElementSource. The sets of one direction share the difference of their entries.
func (f *source) Changes(to nft.ElementSource, memo map[any]any) (del, add []Element) {
	want := to.(*source)
	switch {
	case f.list.Len()+want.list.Len() == 0:
		return nil, nil
	case !f.grouping.sameGroups(want.grouping):
		return nft.DiffElements(f.Elements(), want.Elements())
	}
	d := differenceOf(f.written, want.written, memo)
	switch {
	case f.exact() && f.grouping == nil:
		return f.diff(want, slices.Concat(d.list, d.overlapped(f.written, want.written)))
	case f.exact():
		var some []policy.Entry
		for _, a := range f.grouping.changedPeers(want.grouping, memo) {
			some = append(append(some, f.list.At(a)...), want.list.At(a)...)
		}
		return f.diff(want, some)
	case f.intervalsDiffer(want, d, memo):
		return nft.DiffElements(f.Elements(), want.Elements())
	}
	return nil, nil
}

// intervalsDiffer reports whether an interval set may change. Peers that only enter or leave groups do not change it.
func (f *source) intervalsDiffer(want *source, d *difference, memo map[any]any) bool {
	if slices.ContainsFunc(d.list, func(e policy.Entry) bool { return f.about(e) && (f.grouping == nil || !e.Peer.IsSingleIP()) }) {
		return true
	}
	return f.grouping != nil && slices.ContainsFunc(f.grouping.changedPeers(want.grouping, memo), func(a netip.Addr) bool {
		return f.hasPeer(a) || want.hasPeer(a)
	})
}

// hasPeer reports whether the set stands for an entry of a single address.
func (f *source) hasPeer(a netip.Addr) bool {
	return slices.ContainsFunc(f.list.At(a), func(e policy.Entry) bool { return f.about(e) && !f.omitted()(e) })
}
