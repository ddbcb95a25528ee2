package nft

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// differences caches the changes of sets, because the table of a namespace and its guards share sets that may
// have tens of thousands of elements.
type differences struct {
	sets  []setDifference
	memo  map[any]any     // see [ElementSource]
	flush func(*Set) bool // see [Diff]
}

type setDifference struct {
	have, want *Set
	del, add   []Element
}

func (d *differences) elements(have, want *Set) (del, add []Element) {
	for i := range d.sets {
		if e := &d.sets[i]; e.have == have && e.want == want {
			return e.del, e.add
		}
	}
	if have.Source != nil && want.Source != nil {
		del, add = have.Source.Changes(want.Source, d.memo)
	} else {
		del, add = DiffElements(have.Elements(), want.Elements())
	}
	if len(del)+len(add) > 0 {
		d.sets = append(d.sets, setDifference{have, want, del, add})
	}
	return del, add
}

func (d *differences) diffTable(have, want *Table) []Change {
	var out []Change
	if have != nil && have.mismatch(want) != "" {
		out = append(out, Change{Op: DeleteTable, Table: have})
		have = nil
	}
	if have == nil {
		out = append(out, Change{Op: CreateTable, Table: want})
		have = &Table{}
	}
	for _, name := range want.Counters {
		if !slices.Contains(have.Counters, name) {
			out = append(out, Change{Op: AddCounter, Table: want, Name: name})
		}
	}
	for _, name := range have.Counters {
		if !slices.Contains(want.Counters, name) {
			out = append(out, Change{Op: DeleteCounter, Table: want, Name: name})
		}
	}
	out = append(out, d.diffSets(have, want)...)
	out = append(out, d.diffChains(have, want)...)
	slices.SortStableFunc(out, func(a, b Change) int { return int(a.Op) - int(b.Op) })
	return out
}

// mismatch returns why a table cannot be changed in place, or "".
func (t *Table) mismatch(want *Table) string {
	if t.Foreign != "" {
		return t.Foreign
	}
	for i, s := range want.Sets {
		if existing := t.setWithHint(i, s.Name); existing != nil && existing != s && !SameKind(existing, s) {
			return "set " + s.Name + " is of another type"
		}
	}
	for i, c := range want.Chains {
		existing := t.chainWithHint(i, c.Name)
		if existing != nil && !sameHook(existing.Hook, c.Hook) {
			return "chain " + c.Name + " has another hook or policy"
		}
	}
	return ""
}

// SameKind reports whether two sets have the same definition, regardless of their names and elements.
func SameKind(s *Set, o *Set) bool {
	return slices.Equal(s.Key, o.Key) &&
		s.Value == o.Value &&
		s.Interval == o.Interval &&
		s.Dynamic == o.Dynamic &&
		s.Size == o.Size &&
		s.Timeout == o.Timeout &&
		s.Counted == o.Counted &&
		s.Comment == o.Comment
}

func (d *differences) diffSets(have, want *Table) []Change {
	var out []Change
	for i, s := range want.Sets {
		existing := have.setWithHint(i, s.Name)
		if existing == nil {
			out = append(out, Change{Op: AddSet, Table: want, Name: s.Name, Set: s})
			existing = &Set{}
		}
		if existing == s || FilledAtRuntime(s) {
			continue
		}
		del, add := d.elements(existing, s)
		if len(del) > 0 {
			out = append(out, Change{Op: DeleteElements, Table: want, Name: s.Name, Set: s, Elements: del})
		}
		if len(add) > 0 {
			out = append(out, Change{Op: AddElements, Table: want, Name: s.Name, Set: s, Elements: add})
		}
	}
	for i, s := range have.Sets {
		if want.setWithHint(i, s.Name) == nil {
			out = append(out, Change{Op: DeleteSet, Table: want, Name: s.Name, Set: s})
		}
	}
	return out
}

// DiffElements compares two sorted lists. The results may share memory with them.
func DiffElements(have, want []Element) (del, add []Element) {
	return ordered.Diff(have, want, Element.Compare)
}

func (d *differences) diffChains(have, want *Table) []Change {
	var out []Change
	rulesChange := false // the rules of an existing chain change
	for i, c := range want.Chains {
		existing := have.chainWithHint(i, c.Name)
		if existing == c { // specs of the same shape share their chains
			continue
		}
		exists := existing != nil
		if !exists {
			out = append(out, Change{Op: AddChain, Table: want, Name: c.Name, Chain: c})
			existing = &Chain{}
		}
		if slices.EqualFunc(existing.Rules, c.Rules, (*Rule).Same) {
			continue
		}
		rulesChange = rulesChange || exists
		if len(existing.Rules) > 0 {
			out = append(out, Change{Op: FlushChain, Table: want, Name: c.Name, Chain: c})
		}
		if len(c.Rules) > 0 {
			out = append(out, Change{Op: AddRules, Table: want, Name: c.Name, Chain: c})
		}
	}
	for i, c := range have.Chains {
		if want.chainWithHint(i, c.Name) == nil {
			// Its rules must be deleted before the chains and sets that they refer to.
			out = append(out, Change{Op: FlushChain, Table: want, Name: c.Name, Chain: c},
				Change{Op: DeleteChain, Table: want, Name: c.Name, Chain: c})
			rulesChange = true
		}
	}
	if rulesChange {
		out = append(out, d.flushSets(have, want)...)
	}
	return out
}

// flushSets empties the sets that must not outlast a change of rules.
func (d *differences) flushSets(have, want *Table) []Change {
	var out []Change
	for _, s := range want.Sets {
		if d.flush != nil && d.flush(s) && have.Set(s.Name) != nil {
			out = append(out, Change{Op: FlushSet, Table: want, Name: s.Name, Set: s})
		}
	}
	return out
}

// Diff returns the changes that transform the tables have into want, in the order in which they must be applied. Sets
// for which flush returns true are emptied when the rules of their table change. flush may be nil.
func Diff(have, want []*Table, flush func(*Set) bool) (out []Change) {
	for _, t := range have {
		if FindTable(want, t) == nil {
			out = append(out, Change{Op: DeleteTable, Table: t})
		}
	}
	d := differences{memo: map[any]any{}, flush: flush}
	for _, t := range want {
		out = append(out, d.diffTable(FindTable(have, t), t)...)
	}
	return out
}

// FindTable returns the table with the same namespace, family and name as like, or nil.
func FindTable(tables []*Table, like *Table) *Table {
	if i := slices.IndexFunc(tables, like.SameAs); i >= 0 {
		return tables[i]
	}
	return nil
}

// SameChains reports whether two tables have the same chains and rules.
func SameChains(a, b *Table) bool { return len(new(differences).diffChains(a, b)) == 0 }
