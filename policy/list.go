package policy

import (
	"fmt"
	"iter"
	"net/netip"
	"slices"
	"sort"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// List is entries in their order, never written to. It is kept in parts, which the list that a change
// makes of it shares but for those that the change is about: making it, and telling what differs, costs
// what differs and not what is listed. The zero value is empty.
type List struct {
	parts   []*part
	n       int
	forms   forms
	lengths lengths // of its blocks
}

// part is a run of entries of a list. All entries of one peer are in the same.
type part struct {
	entries []Entry // at least one
	forms   forms
	lengths lengths
}

// forms counts entries by family of the peer (IPv4, IPv6) and form.
type forms [2][formsEnd]int

// A part is cut where it has partMost entries, into some of about partSize; what falls below partLeast
// joins its neighbour. Copying one, or looking at each entry of it, takes about a microsecond.
const (
	partLeast = 32
	partSize  = 128
	partMost  = 256
)

// Form says what sort of thing an entry is about, each of which takes another kind of set.
type Form uint8

const (
	FormNothing Form = iota // messages of the other family's ICMP: no packet has them
	FormPort                // one address, one port
	FormPeer                // one address, every protocol and port
	FormBlock               // a block, every protocol and port
	FormRange               // ports of a block, a range of ports, or of protocols
	FormTypes               // types of ICMP messages
	formsEnd
)

// Form tells the entry's.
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
	case e.Protocol == identity.ICMP && e.Peer.Addr().Is4() || e.Protocol == identity.ICMPv6 && e.Peer.Addr().Is6():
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

// ListOf makes a list. It takes the slice over if that is in order.
func ListOf(entries ...Entry) List {
	if !slices.IsSortedFunc(entries, compareEntries) {
		entries = slices.Clone(entries)
		slices.SortFunc(entries, compareEntries)
	}
	return listOf(appendParts(nil, entries))
}

func listOf(parts []*part) List {
	l := List{parts: parts}
	for _, p := range parts {
		l.n += len(p.entries)
		l.forms.add(&p.forms)
		l.lengths = lengths{l.lengths[0] | p.lengths[0], l.lengths[1] | p.lengths[1]}
	}
	return l
}

// appendParts cuts sorted entries into parts.
func appendParts(out []*part, entries []Entry) []*part {
	for len(entries) > 0 {
		n := len(entries)
		if n > partMost {
			for n = partSize; n < len(entries) && entries[n].Peer == entries[n-1].Peer; n++ {
			}
		}
		p := &part{entries: entries[:n:n]}
		for i := range p.entries {
			e := &p.entries[i]
			p.forms[familyOfAddr(e.Peer.Addr())][e.Form()]++
			p.lengths.add(e.Peer)
		}
		out, entries = append(out, p), entries[n:]
	}
	return out
}

// Len is how many there are.
func (l List) Len() int { return l.n }

// Has says how many there are of a family and form.
func (l List) Has(v6 bool, f Form) int { return l.forms[familyIndex(v6)][f] }

// familyIndex is the place of a family wherever something is kept for each.
func familyIndex(v6 bool) int {
	if v6 {
		return 1
	}
	return 0
}

// All lists them, in order.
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

// Of lists those of a family and forms, in order. It looks only where some are.
func (l List) Of(v6 bool, which ...Form) iter.Seq[Entry] {
	family := familyIndex(v6)
	return func(yield func(Entry) bool) {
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

// Slice copies them.
func (l List) Slice() []Entry { return slices.AppendSeq(make([]Entry, 0, l.n), l.All()) }

func (l List) String() string { return fmt.Sprint(l.Slice()) }

// At is the part of the list that is about exactly one address. It must not be written to.
func (l List) At(a netip.Addr) []Entry { return l.of(identity.Single(a)) }

func (l List) of(p netip.Prefix) []Entry {
	if i := l.where(p); i < len(l.parts) {
		from, to := rangeOf(l.parts[i].entries, p)
		return l.parts[i].entries[from:to]
	}
	return nil
}

// Within lists what is about a block, or about what lies in it.
func (l List) Within(block netip.Prefix) iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		for _, p := range l.parts[min(l.where(block), len(l.parts)):] {
			from, _ := rangeOf(p.entries, block)
			for _, e := range p.entries[from:] {
				if !block.Overlaps(e.Peer) || !yield(e) {
					return
				}
			}
		}
	}
}

// where is the first part that ends at a peer or after it.
func (l List) where(p netip.Prefix) int {
	return sort.Search(len(l.parts), func(i int) bool {
		return identity.ComparePrefixes(l.parts[i].last(), p) >= 0
	})
}

func (p *part) last() netip.Prefix { return p.entries[len(p.entries)-1].Peer }

// rangeOf is where sorted entries are about exactly one peer.
func rangeOf(entries []Entry, p netip.Prefix) (from, to int) {
	from, _ = slices.BinarySearchFunc(entries, p, func(e Entry, p netip.Prefix) int { return identity.ComparePrefixes(e.Peer, p) })
	for to = from; to < len(entries) && entries[to].Peer == p; to++ {
	}
	return from, to
}

// Same says whether two lists are one list twice.
func (l List) Same(o List) bool {
	return l.n == o.n && (l.n == 0 || &l.parts[0] == &o.parts[0])
}

// Equal says whether two lists are the same in the same words.
func (l List) Equal(o List) bool {
	same := l.n == o.n
	if same && !l.Same(o) {
		differ(l, o, func(Entry) bool { same = false; return false }, func(Entry) bool { same = false; return false })
	}
	return same
}

// DiffersByMore reports whether more than n entries are in only one of two lists.
func (l List) DiffersByMore(o List, n int) bool {
	count := func(Entry) bool { n--; return n >= 0 }
	differ(l, o, count, count)
	return n < 0
}

// Diff tells what is only in this list and what is only in the other.
func (l List) Diff(o List) (gone, come []Entry) {
	differ(l, o, func(e Entry) bool { gone = append(gone, e); return true }, func(e Entry) bool { come = append(come, e); return true })
	return gone, come
}

// differ walks two lists where they differ, in order, until told to stop. Where both come to the same
// part at once it is passed over; and since both are in order, they come to it at once.
func differ(a, b List, onlyA, onlyB func(Entry) bool) {
	x, y := a.parts, b.parts
	i, j := 0, 0 // in the first parts
	for len(x) > 0 || len(y) > 0 {
		if i == 0 && j == 0 && len(x) > 0 && len(y) > 0 && x[0] == y[0] {
			x, y = x[1:], y[1:]
			continue
		}
		c := 0
		switch {
		case len(x) == 0:
			c = 1
		case len(y) == 0:
			c = -1
		case x[0].entries[i] != y[0].entries[j]:
			c = compareEntries(x[0].entries[i], y[0].entries[j])
		}
		if c < 0 && !onlyA(x[0].entries[i]) || c > 0 && !onlyB(y[0].entries[j]) {
			return
		}
		if c <= 0 {
			if i++; i == len(x[0].entries) {
				x, i = x[1:], 0
			}
		}
		if c >= 0 {
			if j++; j == len(y[0].entries) {
				y, j = y[1:], 0
			}
		}
	}
}
