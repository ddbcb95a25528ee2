package firewall

import (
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
	but := f.omitted()
	for e := range f.list.Of(f.site.v6, f.forms...) {
		if !but.names(right{e.Peer.Addr(), e.Protocol, e.Port}) {
			p.entry(e)
		}
	}
	return p.keys(false)
}

// omitted names what is left out: addresses with everything never are.
func (f *source) omitted() named {
	if f.forms[0] == policy.FormPort {
		return newNamed(f.but)
	}
	return named{}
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
	types := f.forms[0] == policy.FormTypes
	for e := range f.list.Of(f.site.v6, f.forms...) {
		switch {
		case types && e.Port <= 255:
			intervals = append(intervals, icmpInterval(e))
		case types:
		case e.EndProtocol != 0:
			b := intervalOf(e.Peer, identity.AnyProtocol, 0, 65535)
			b.protoLo, b.protoHi = uint8(e.Protocol), uint8(e.EndProtocol)
			intervals = append(intervals, b)
		default:
			intervals = append(intervals, intervalOf(e.Peer, e.Protocol, e.Port, e.EndPort))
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

// diff tells what to take out of a set and what to put in, given in what differs what both are made from.
func (f *source) diff(want *source, d *difference) (del, add []Element) {
	about := func(e policy.Entry) bool {
		return e.Peer.Addr().Is6() == f.site.v6 && slices.Contains(f.forms, e.Form())
	}
	if !f.exact() {
		if !slices.ContainsFunc(d.list, about) {
			return nil, nil
		}
		return nft.DiffElements(f.Elements(), want.Elements())
	}
	var some []policy.Entry // that may be in one of them and not in the other
	for _, e := range d.list {
		if about(e) {
			some = append(some, e)
		}
	}
	for _, e := range d.but {
		for _, w := range []*written{f.written, want.written} {
			some = slices.AppendSeq(some, w.list.Within(e.Peer))
		}
	}
	var gone, come packing
	butHave, butWant := f.omitted(), want.omitted()
	for _, e := range some {
		if !about(e) {
			continue
		}
		switch was, is := f.has(e, &butHave), want.has(e, &butWant); {
		case was && !is:
			gone.entry(e)
		case is && !was:
			come.entry(e)
		}
	}
	return gone.keys(false), come.keys(false)
}

// has says whether the key of an exact entry is an element, whatever its rule is called.
func (f *source) has(e policy.Entry, but *named) bool {
	return slices.ContainsFunc(f.list.At(e.Peer.Addr()), func(o policy.Entry) bool {
		o.Rule = e.Rule
		return o == e
	}) && !but.names(right{e.Peer.Addr(), e.Protocol, e.Port})
}

// Changes implements nft.ElementSource. The sets of one direction share the difference of their entries.
func (f *source) Changes(to nft.ElementSource, memo map[any]any) (del, add []Element) {
	want := to.(*source)
	key := [2]*written{f.written, want.written}
	d, known := memo[key].(*difference)
	if !known {
		d = newDifference(f.written, want.written)
		memo[key] = d
	}
	return f.diff(want, d)
}
