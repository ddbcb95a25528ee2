package nft

import (
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
)

// The kernel moves the whole lookup table of an interval set for each element that it deletes (pipapo_drop in
// net/netfilter/nft_set_pipapo.c), and a flush does the same. Deleting 2,400 of 2,402 elements takes about a second on
// Linux 6.18, whereas deleting the set is immediate. Large deletions therefore replace the set.

const (
	// minBulkDeletion is the number of deleted elements from which a replacement is considered.
	minBulkDeletion = 128
	// deletionCost is roughly how many times more a deletion costs than an insertion into a set of the same size.
	deletionCost = 8
)

// BulkChange is a change that deletes many elements of an interval set.
type BulkChange struct {
	table    *Table
	set      *Set
	del, add []Element
}

// SplitBulk separates the large deletions in one network namespace, which [Socket.CommitBulk] should apply, from the
// other changes. The large deletions must be committed after the rest, so the caller must not rely on atomicity across sets.
func SplitBulk(place Place, changes []Change) (rest []Change, bulk []BulkChange) {
	for _, c := range changes {
		if c.isBulkDeletion(place) && indexOfSet(bulk, c) < 0 {
			bulk = append(bulk, BulkChange{table: c.Table, set: c.Set})
		}
	}
	if len(bulk) == 0 {
		return changes, nil
	}
	for _, c := range changes {
		i := indexOfSet(bulk, c)
		switch {
		case i >= 0 && c.Op == DeleteElements:
			bulk[i].del = append(bulk[i].del, c.Elements...)
		case i >= 0 && c.Op == AddElements:
			bulk[i].add = append(bulk[i].add, c.Elements...)
		default:
			rest = append(rest, c)
		}
	}
	setIsDeleted := func(b BulkChange) bool {
		return slices.ContainsFunc(rest, func(c Change) bool { return c.Op == DeleteSet && b.sameSet(c) })
	}
	return rest, slices.DeleteFunc(bulk, setIsDeleted)
}

// isBulkDeletion reports whether the change deletes many elements of a static interval set in the namespace place.
func (c Change) isBulkDeletion(place Place) bool {
	if c.Op != DeleteElements || c.Table.Place != place {
		return false
	}
	return len(c.Elements) >= minBulkDeletion && c.Set.Interval && !FilledAtRuntime(c.Set)
}

// indexOfSet returns the index of the bulk change that affects the same set as c, or -1.
func indexOfSet(bulk []BulkChange, c Change) int {
	return slices.IndexFunc(bulk, func(b BulkChange) bool { return b.sameSet(c) })
}

func (b BulkChange) sameSet(c Change) bool { return c.Name == b.set.Name && c.Table.SameAs(b.table) }

// CommitBulk applies each change atomically, by deleting elements or by replacing the set, whichever is cheaper. After
// an error, the table must be read again, because its rules may use a temporary set.
func (s *Socket) CommitBulk(changes []BulkChange) error {
	for _, c := range changes {
		if err := s.commitBulk(c); err != nil {
			return err
		}
	}
	return nil
}

// CommitSplit adds changes to b and commits it. Large deletions in the network namespace place are left out and
// committed afterward. Tables that the changes create get the given flags.
func (s *Socket) CommitSplit(b *Batch, place Place, flags uint32, changes []Change) error {
	rest, bulk := SplitBulk(place, changes)
	if err := s.Commit(b.Encode(flags, rest...)); err != nil {
		return err
	}
	return s.CommitBulk(bulk)
}

func (s *Socket) commitBulk(c BulkChange) error {
	wasIgnoring := s.IgnoreInterrupted
	defer func() { s.IgnoreInterrupted = wasIgnoring }()
	s.IgnoreInterrupted = true // only the caller writes to this table
	next := *c.set
	next.Source = nil
	table := &Table{Family: c.table.Family, Name: c.table.Name}
	if err := s.ReadElements(table, &next, "table "+c.table.Name); err != nil {
		return err
	}
	SortElements(c.del)
	kept, _ := DiffElements(next.Members, c.del)
	newSize := len(kept) + len(c.add)
	// Each insertion or deletion takes time proportional to the size of the set.
	costToReplace := newSize * newSize
	costToDelete := deletionCost * len(c.del) * len(next.Members)
	if costToReplace > costToDelete {
		return s.CommitChanges(0,
			Change{Op: DeleteElements, Table: c.table, Name: c.set.Name, Set: c.set, Elements: c.del},
			Change{Op: AddElements, Table: c.table, Name: c.set.Name, Set: c.set, Elements: c.add})
	}
	// Sets cannot be renamed, so the rules move to a temporary one and back.
	next.Members = slices.Concat(kept, c.add)
	temporary := next
	temporary.Name += "_next"
	if err := s.moveRules(c.table, c.set, &temporary); err != nil {
		return err
	}
	return s.moveRules(c.table, &temporary, &next)
}

// moveRules creates a new set (to), switches all rules from the old set (from) to it, and deletes the old set. Each
// step is a separate transaction, because the elements of an interval set become visible later than rules of the same
// transaction.
func (s *Socket) moveRules(t *Table, from, to *Set) error {
	err := s.CommitChanges(0,
		Change{Op: AddSet, Table: t, Name: to.Name, Set: to},
		Change{Op: AddElements, Table: t, Name: to.Name, Set: to, Elements: to.Members})
	if err != nil {
		return err
	}
	unchanged := []uint16{unix.NFTA_RULE_TABLE, unix.NFTA_RULE_CHAIN, unix.NFTA_RULE_HANDLE, unix.NFTA_RULE_USERDATA}
	b := NewBatch()
	label := fmt.Sprintf("table %s %s: use set %s", t.Family, t.Name, to.Name)
	err = s.DumpTable(unix.NFT_MSG_GETRULE, t, "table "+t.Name+": rules", func(rule []byte) {
		exprs, changed := withSet(Find(rule, unix.NFTA_RULE_EXPRESSIONS), from.Name, to.Name)
		if !changed {
			return
		}
		b.Add(unix.NFT_MSG_NEWRULE, unix.NLM_F_REPLACE, t.Family, label, func(a *Attrs) {
			for _, kind := range unchanged {
				if v := Find(rule, kind); v != nil {
					a.Bytes(kind, v)
				}
			}
			a.Bytes(unix.NFTA_RULE_EXPRESSIONS|Nested, exprs)
		})
	})
	if err == nil {
		err = s.Commit(b)
	}
	if err != nil {
		return err
	}
	return s.CommitChanges(0, Change{Op: DeleteSet, Table: t, Name: from.Name, Set: from})
}

// withSet returns the expressions of a rule, with the set name from replaced by the set name to in every lookup.
func withSet(exprs []byte, from, to string) (out Attrs, changed bool) {
	for _, e := range netlink.Attributes(exprs) {
		data := Find(e, unix.NFTA_EXPR_DATA)
		isLookup := CString(Find(e, unix.NFTA_EXPR_NAME)) == "lookup"
		if !isLookup || CString(Find(data, unix.NFTA_LOOKUP_SET)) != from {
			out.Bytes(unix.NFTA_LIST_ELEM|Nested, e)
			continue
		}
		changed = true
		out.Nest(unix.NFTA_LIST_ELEM, func() {
			out.Name(unix.NFTA_EXPR_NAME, "lookup")
			out.Nest(unix.NFTA_EXPR_DATA, func() {
				out.Name(unix.NFTA_LOOKUP_SET, to)
				out.U32(unix.NFTA_LOOKUP_SREG, BE32(Find(data, unix.NFTA_LOOKUP_SREG)))
				out.U32(unix.NFTA_LOOKUP_FLAGS, BE32(Find(data, unix.NFTA_LOOKUP_FLAGS)))
			})
		})
	}
	return out, changed
}
