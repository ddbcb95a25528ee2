package policy

import (
	"math"
	"slices"
)

// Same reports whether two lists share their storage.
func (l List) Same(o List) bool {
	return l.n == o.n && (l.n == 0 || &l.parts[0] == &o.parts[0])
}

// Equal reports whether two lists have the same entries, including the names of their rules.
func (l List) Equal(o List) bool {
	return l.n == o.n && (l.Same(o) || !l.DiffersByMore(o, 0))
}

// DiffersByMore reports whether more than n entries are in only one of the two lists.
func (l List) DiffersByMore(o List, n int) bool {
	if d := smallDelta(l, o); d != nil {
		return len(d.removed)+len(d.added) > n
	}
	count := func(Entry) bool {
		n--
		return n >= 0
	}
	differ(l, o, count, count)
	return n < 0
}

// Diff returns the entries that are only in l, and those that are only in o.
func (l List) Diff(o List) (removed, added []Entry) {
	if d := smallDelta(l, o); d != nil {
		return slices.Clone(d.removed), slices.Clone(d.added)
	}
	return diffUpTo(l, o, math.MaxInt)
}

// diffUpTo is like [List.Diff], but stops when it has found more than limit entries.
func diffUpTo(a, b List, limit int) (removed, added []Entry) {
	onRemoved := func(e Entry) bool {
		removed = append(removed, e)
		return len(removed)+len(added) <= limit
	}
	onAdded := func(e Entry) bool {
		added = append(added, e)
		return len(removed)+len(added) <= limit
	}
	differ(a, b, onRemoved, onAdded)
	return removed, added
}

// delta is the difference between an earlier list and the one that stores it.
type delta struct {
	earlier        *header
	removed, added []Entry
}

// maxDelta limits the entries of a delta.
const maxDelta = 16

// smallDelta returns the difference between two long lists, or nil if it is large or the lists are cheap to compare. Every
// stage of an update compares the same two lists, so the later list keeps the result.
func smallDelta(earlier, later List) *delta {
	if len(earlier.parts) < 2 || len(later.parts) < 2 || earlier.Same(later) {
		return nil
	}
	if d := later.header.latest.Load(); d != nil && d.earlier == earlier.header {
		return d
	}
	removed, added := diffUpTo(earlier, later, maxDelta)
	if len(removed)+len(added) > maxDelta {
		return nil
	}
	d := &delta{earlier: earlier.header, removed: removed, added: added}
	earlier.header.latest.Store(nil) // otherwise the deltas of all updates would stay reachable
	later.header.latest.Store(d)
	return d
}

// differ visits the differing entries of two lists in order, until a callback returns false. It skips shared parts,
// which both lists reach at the same step because they are sorted.
func differ(a, b List, onlyA, onlyB func(Entry) bool) {
	x := reader{parts: a.parts}
	y := reader{parts: b.parts}
	for {
		skipEqual(&x, &y)
		nextA := x.peek()
		nextB := y.peek()
		order := 0 // negative if the next entry is only in a, positive if it is only in b
		switch {
		case nextA == nil && nextB == nil:
			return
		case nextA == nil:
			order = 1
		case nextB == nil:
			order = -1
		case *nextA != *nextB:
			order = compareEntries(*nextA, *nextB)
		}
		more := true
		switch {
		case order < 0:
			more = onlyA(*nextA)
			x.advance()
		case order > 0:
			more = onlyB(*nextB)
			y.advance()
		default:
			x.advance()
			y.advance()
		}
		if !more {
			return
		}
	}
}

// reader is a position in a list.
type reader struct {
	entries []Entry // the unread entries of the current part
	parts   []*part // the later parts
}

// peek returns the next entry, or nil at the end of the list.
func (r *reader) peek() *Entry {
	switch {
	case len(r.entries) > 0:
		return &r.entries[0]
	case len(r.parts) > 0:
		return &r.parts[0].entries[0]
	}
	return nil
}

func (r *reader) advance() {
	if len(r.entries) == 0 {
		r.entries = r.parts[0].entries
		r.parts = r.parts[1:]
	}
	r.entries = r.entries[1:]
}

// skipEqual skips the entries that are known to be equal while both readers are between two parts: whole parts that they
// share, and the ends of a part of y that was derived from that of x.
func skipEqual(x, y *reader) {
	for len(x.entries)+len(y.entries) == 0 && len(x.parts) > 0 && len(y.parts) > 0 {
		if a, b := x.parts[0], y.parts[0]; a != b {
			if b.origin.part.Value() != a {
				return
			}
			x.entries = a.entries[b.origin.head : len(a.entries)-b.origin.tail]
			y.entries = b.entries[b.origin.head : len(b.entries)-b.origin.tail]
		}
		x.parts = x.parts[1:]
		y.parts = y.parts[1:]
	}
}
