package policy

import (
	"fmt"
	"iter"
	"net/netip"
	"slices"
	"sort"
	"sync/atomic"
	"weak"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// List is an immutable sorted list of entries. It is stored in parts, and a modified list shares
// all unchanged parts with the original, so the cost of updates and comparisons is proportional to
// the difference. The zero value is empty.
type List struct {
	parts  []*part
	n      int
	header *header // nil if the list is empty; a pointer, because lists are copied often
}

// header is shared by all copies of a list, and so identifies it.
type header struct {
	summary
	latest atomic.Pointer[delta] // the result of the latest comparison with an earlier list
}

// summary describes the entries of a list or a part.
type summary struct {
	forms   forms
	lengths lengths // prefix lengths of the blocks
}

// part is a run of consecutive entries. All entries of one peer are in the same part.
type part struct {
	entries []Entry // never empty
	summary
	origin origin
}

// origin records that a part is a copy of another in which only some entries in the middle were replaced, so that a
// comparison of the two can skip the rest. The zero value records nothing.
type origin struct {
	part       weak.Pointer[part]
	head, tail int // the numbers of equal entries at the beginning and the end
}

// forms counts entries by the address family of the peer (IPv4, IPv6) and by form.
type forms [2][formsEnd]int

// A part with more than maxPartSize entries is split into parts of about partSize entries. A part
// with fewer than minPartSize entries is merged with its neighbor. Copying or scanning a part takes
// about a microsecond.
const (
	minPartSize = 32
	partSize    = 128
	maxPartSize = 256
)

// Form classifies entries by the kind of kernel set that they need.
type Form uint8

const (
	FormNothing Form = iota // ICMP of the other address family, which no packet matches
	FormPort                // one address, one port
	FormPeer                // one address, every protocol and port
	FormBlock               // a block, every protocol and port
	FormRange               // a block with ports, a range of ports, or a range of protocols
	FormTypes               // ICMP message types
	formsEnd
)

// Form returns the entry's form.
func (e Entry) Form() Form {
	every := e.Protocol == identity.AnyProtocol && e.EndProtocol == 0
	switch {
	case !e.Peer.IsValid():
		return FormNothing
	case every && e.Peer.IsSingleIP():
		return FormPeer
	case every:
		return FormBlock
	case e.Exact():
		return FormPort
	case e.EndProtocol != 0 || !e.Protocol.IsICMP():
		return FormRange
	case e.Protocol == identity.ICMP && e.Peer.Addr().Is4():
		return FormTypes
	case e.Protocol == identity.ICMPv6 && e.Peer.Addr().Is6():
		return FormTypes
	}
	return FormNothing
}

func (f *forms) add(o *forms) {
	for family := range o {
		for form, n := range o[family] {
			f[family][form] += n
		}
	}
}

// count adds entries to the counts, or subtracts them if sign is -1.
func (f *forms) count(sign int, entries []Entry) {
	for i := range entries {
		f[familyOfAddr(entries[i].Peer.Addr())][entries[i].Form()] += sign
	}
}

// sum returns the number of entries that have a family and one of some forms.
func (f *forms) sum(family int, which []Form) (sum int) {
	for form, n := range f[family] {
		if slices.Contains(which, Form(form)) {
			sum += n
		}
	}
	return sum
}

func (f *forms) total() (total int) {
	for family := range f {
		for _, n := range f[family] {
			total += n
		}
	}
	return total
}

// ListOf returns a list of the given entries. It takes ownership of the slice if the slice is
// sorted.
func ListOf(entries ...Entry) List {
	if !slices.IsSortedFunc(entries, compareEntries) {
		entries = slices.Clone(entries)
		slices.SortFunc(entries, compareEntries)
	}
	return listOf(appendParts(nil, entries))
}

func listOf(parts []*part) List {
	var all summary
	for _, p := range parts {
		all.forms.add(&p.forms)
		all.lengths = lengths{all.lengths[0] | p.lengths[0], all.lengths[1] | p.lengths[1]}
	}
	return all.list(parts)
}

// list returns the list of the parts that s describes.
func (s summary) list(parts []*part) List {
	if len(parts) == 0 {
		return List{}
	}
	return List{parts: parts, n: s.forms.total(), header: &header{summary: s}}
}

func (l List) summarize() summary {
	if l.header == nil {
		return summary{}
	}
	return l.header.summary
}

// appendParts cuts sorted entries into parts.
func appendParts(out []*part, entries []Entry) []*part {
	for len(entries) > 0 {
		n := len(entries)
		if n > maxPartSize {
			n = partSize
			for n < len(entries) && entries[n].Peer == entries[n-1].Peer { // keep the entries of a peer together
				n++
			}
		}
		p := &part{entries: entries[:n:n]}
		p.forms.count(1, p.entries)
		for i := range p.entries {
			p.lengths.add(p.entries[i].Peer)
		}
		out = append(out, p)
		entries = entries[n:]
	}
	return out
}

// Len returns the number of entries.
func (l List) Len() int { return l.n }

// Has returns the number of entries that have the given address family and form.
func (l List) Has(v6 bool, f Form) int {
	if l.header == nil {
		return 0
	}
	return l.header.forms[familyIndex(v6)][f]
}

// hasAny reports whether an entry has the given address family and one of the given forms.
func (l List) hasAny(v6 bool, which []Form) bool {
	return slices.ContainsFunc(which, func(f Form) bool { return l.Has(v6, f) > 0 })
}

// familyIndex returns 0 for IPv4 and 1 for IPv6, the indexes of per-family arrays.
func familyIndex(v6 bool) int {
	if v6 {
		return 1
	}
	return 0
}

// All iterates over the entries in order.
func (l List) All() iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		for _, p := range l.parts {
			for _, e := range p.entries {
				if !yield(e) {
					return
				}
			}
		}
	}
}

// Of iterates in order over the entries that have the given address family and one of the given
// forms. It skips parts that have none.
func (l List) Of(v6 bool, which ...Form) iter.Seq[Entry] {
	family := familyIndex(v6)
	return func(yield func(Entry) bool) {
		if !l.hasAny(v6, which) {
			return
		}
		for _, p := range l.parts {
			if !slices.ContainsFunc(which, func(f Form) bool { return p.forms[family][f] > 0 }) {
				continue
			}
			for _, e := range p.entries {
				if e.Peer.Addr().Is6() == v6 && slices.Contains(which, e.Form()) && !yield(e) {
					return
				}
			}
		}
	}
}

// Peers iterates in order over the peers of an address family that have an entry of one of the given forms. It yields all
// entries of each, which the caller must not modify.
func (l List) Peers(v6 bool, which ...Form) iter.Seq[[]Entry] {
	family := familyIndex(v6)
	matches := func(e Entry) bool { return e.Peer.Addr().Is6() == v6 && slices.Contains(which, e.Form()) }
	return func(yield func([]Entry) bool) {
		if !l.hasAny(v6, which) {
			return
		}
		for _, p := range l.parts {
			matching := p.forms.sum(family, which)
			if matching == 0 {
				continue
			}
			allMatch := matching == len(p.entries)
			for rest := p.entries; len(rest) > 0; {
				entries := firstPeer(rest)
				rest = rest[len(entries):]
				if (allMatch || slices.ContainsFunc(entries, matches)) && !yield(entries) {
					return
				}
			}
		}
	}
}

// firstPeer returns the leading entries that have the same peer.
func firstPeer(entries []Entry) []Entry {
	n := 1
	for n < len(entries) && entries[n].Peer == entries[0].Peer {
		n++
	}
	return entries[:n:n]
}

// Slice returns a copy of the entries.
func (l List) Slice() []Entry { return slices.AppendSeq(make([]Entry, 0, l.n), l.All()) }

func (l List) String() string { return fmt.Sprint(l.Slice()) }

// At returns the entries whose peer is the single address a. The caller must not modify them.
func (l List) At(a netip.Addr) []Entry { return l.of(identity.Single(a)) }

// of returns the entries whose peer is exactly p.
func (l List) of(p netip.Prefix) []Entry {
	if i := l.partIndex(p); i < len(l.parts) {
		from, to := rangeOf(l.parts[i].entries, p)
		return l.parts[i].entries[from:to]
	}
	return nil
}

// Within iterates over the entries whose peer is block or lies inside it.
func (l List) Within(block netip.Prefix) iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		for _, p := range l.parts[min(l.partIndex(block), len(l.parts)):] {
			from, _ := rangeOf(p.entries, block)
			for _, e := range p.entries[from:] {
				if !block.Overlaps(e.Peer) || !yield(e) {
					return
				}
			}
		}
	}
}

// partIndex returns the index of the first part that ends at or after a peer.
func (l List) partIndex(p netip.Prefix) int {
	return sort.Search(len(l.parts), func(i int) bool {
		return identity.ComparePrefixes(l.parts[i].last(), p) >= 0
	})
}

func (p *part) last() netip.Prefix { return p.entries[len(p.entries)-1].Peer }

// rangeOf returns the range of sorted entries that have exactly this peer.
func rangeOf(entries []Entry, p netip.Prefix) (from, to int) {
	from = sort.Search(len(entries), func(i int) bool { return identity.ComparePrefixes(entries[i].Peer, p) >= 0 })
	to = from
	for to < len(entries) && entries[to].Peer == p {
		to++
	}
	return from, to
}
