package policy

import (
	"net/netip"
	"slices"
	"weak"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// With returns a copy of the list in which the entries of one address are replaced.
func (l List) With(a netip.Addr, entries ...Entry) List {
	entries = slices.Clone(entries)
	slices.SortFunc(entries, compareEntries)
	var p patch
	p.add(l, a, entries)
	return p.apply(l, &splices{})
}

// patch replaces the entries of some addresses in a list.
type patch struct {
	replacements
	forms forms // the change of the list's counts
}

// replacements are the new entries of some addresses.
type replacements struct {
	at  []netip.Addr // sorted
	put [][]Entry    // put[i] holds the sorted entries of at[i]
}

// add records the new entries of an address if they differ from the list's.
func (p *patch) add(l List, a netip.Addr, now []Entry) {
	if before := l.At(a); !slices.Equal(before, now) {
		p.forms.count(-1, before)
		p.forms.count(1, now)
		p.at = append(p.at, a)
		p.put = append(p.put, now)
	}
}

// splice is the replacement of some addresses in one part.
type splice struct {
	of *part
	replacements
	result []*part
}

// splices records the splices of one call of [patch.apply], for reuse by the next.
type splices []splice

// find returns the result of an equal splice, or nil.
func (s splices) find(of *part, p replacements) []*part {
	for _, x := range s {
		if x.of == of && slices.Equal(x.at, p.at) && slices.EqualFunc(x.put, p.put, slices.Equal) {
			return x.result
		}
	}
	return nil
}

// apply returns the patched list. It reuses the results of equal splices in last, and replaces last with the splices of
// this call.
func (p *patch) apply(l List, last *splices) List {
	before := *last
	*last = nil
	if len(p.at) == 0 {
		return l
	}
	out := make([]*part, 0, len(l.parts)+1)
	done := 0                    // number of parts of the old list already processed
	lastPart := len(l.parts) - 1 // also takes the addresses after its end; -1 if the list is empty
	for from := 0; from < len(p.at); {
		// Each iteration patches part i with the addresses p.at[from:to].
		i := min(l.partIndex(identity.Single(p.at[from])), lastPart)
		of := &part{}
		if i >= 0 {
			out = append(out, l.parts[done:i]...)
			of = l.parts[i]
			done = i + 1
		}
		to := from + 1
		for to < len(p.at) && (i == lastPart || identity.ComparePrefixes(identity.Single(p.at[to]), l.parts[i].last()) <= 0) {
			to++
		}
		x := splice{of: of, replacements: replacements{p.at[from:to], p.put[from:to]}}
		from = to
		x.result = before.find(of, x.replacements)
		if x.result == nil {
			entries := replaced(of.entries, x.at, x.put)
			if len(entries) < minPartSize {
				out = joinParts(out, entries) // the result depends on the previous part, so it cannot be reused
				continue
			}
			x.result = x.parts(entries)
		}
		out = append(out, x.result...)
		*last = append(*last, x)
	}
	sum := l.summarize() // the patch changes no block, and so no prefix length
	sum.forms.add(&p.forms)
	return sum.list(append(out, l.parts[done:]...))
}

// parts returns the parts for the spliced entries.
func (x *splice) parts(entries []Entry) []*part {
	if len(entries) > maxPartSize {
		return appendParts(nil, entries)
	}
	p := &part{entries: slices.Clip(entries), summary: x.of.summary, origin: x.origin()}
	p.forms.count(-1, x.of.entries[p.origin.head:len(x.of.entries)-p.origin.tail])
	p.forms.count(1, entries[p.origin.head:len(entries)-p.origin.tail])
	return []*part{p}
}

// origin returns the origin of the splice's result, if that is one part.
func (x *splice) origin() origin {
	head, _ := rangeOf(x.of.entries, identity.Single(x.at[0]))
	_, end := rangeOf(x.of.entries, identity.Single(x.at[len(x.at)-1]))
	return origin{weak.Make(x.of), head, len(x.of.entries) - end}
}

// replaced returns a copy of entries in which those of each address at[i] are replaced by put[i].
func replaced(entries []Entry, at []netip.Addr, put [][]Entry) []Entry {
	n := len(entries)
	for _, list := range put {
		n += len(list)
	}
	out := make([]Entry, 0, n)
	for i, a := range at {
		from, to := rangeOf(entries, identity.Single(a))
		out = append(append(out, entries[:from]...), put[i]...)
		entries = entries[to:]
	}
	return append(out, entries...)
}

// joinParts appends entries as parts. If there are only a few, it merges them into the previous
// part.
func joinParts(out []*part, entries []Entry) []*part {
	if n := len(out); n > 0 && len(entries) < minPartSize && len(entries) > 0 {
		return appendParts(out[:n-1], slices.Concat(out[n-1].entries, entries))
	}
	return appendParts(out, entries)
}
