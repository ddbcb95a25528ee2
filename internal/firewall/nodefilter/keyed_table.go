package nodefilter

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// keyedTable is a table with fixed rules, whose elements each belong to a key, such as a client's address. It exists
// in the kernel only while it has elements. Those of its interval sets only deny, so it can be created in one transaction.
type keyedTable[K comparable] struct {
	purpose   string          // describes the table in errors
	table     *nft.Table      // the table without its elements
	wanted    map[K][]element // the elements that this daemon has set with put
	inherited map[K][]element // the elements that a previous daemon left in the kernel
	written   map[K][]element // the union of both at the last flush
	touched   map[K]bool      // keys whose written elements may be out of date
	nodeAddrs []element       // the elements of nodeSet, which belong to no key
	active    bool            // the table may exist
	dirty     bool            // the kernel's state is unknown
	refused   error           // why the latest repair failed
	counters  counters
}

// element is a member of a named set.
type element struct {
	set string
	nft.Element
}

func (e element) compare(o element) int {
	return cmp.Or(cmp.Compare(e.set, o.set), e.Compare(o.Element))
}

func newKeyedTable[K comparable](purpose string, t *nft.Table) keyedTable[K] {
	return keyedTable[K]{
		purpose:   purpose,
		table:     t,
		wanted:    map[K][]element{},
		inherited: map[K][]element{},
		written:   map[K][]element{},
		touched:   map[K]bool{},
	}
}

// inherit reads the elements of a previous daemon. They stay until dropInherited.
func (t *keyedTable[K]) inherit(k kernel, keyOf func(*nft.Set, nft.Element) K) error {
	st, err := k.ReadTable(t.table)
	if err != nil {
		return fmt.Errorf("%s: %w", t.purpose, err)
	}
	if st == nil {
		return nil
	}
	for _, s := range st.Table.Sets {
		if ours := t.table.Set(s.Name); ours == nil || !nft.SameKind(ours, s) || strings.TrimRight(s.Name, "46") == nodeSet {
			continue
		}
		for _, e := range s.Members {
			if len(e.Key) == s.Key.Size() {
				key := keyOf(s, e)
				t.inherited[key] = append(t.inherited[key], element{s.Name, e})
				t.touched[key] = true
			}
		}
	}
	t.active = true
	t.dirty = true
	_ = t.flush(k) // on failure, t.read retries and reports the error
	return nil
}

// put sets the wanted elements of a key.
func (t *keyedTable[K]) put(key K, elements []element) {
	t.touched[key] = true
	t.wanted[key] = elements
	if len(elements) == 0 {
		delete(t.wanted, key)
	}
}

// writtenIn returns the elements that a key had at the last flush, in the sets of both families with a name.
func (t *keyedTable[K]) writtenIn(key K, set string) []element {
	return slices.DeleteFunc(slices.Clone(t.written[key]), func(e element) bool { return strings.TrimRight(e.set, "46") != set })
}

func (t *keyedTable[K]) dropInherited(match func(K) bool) {
	for key := range t.inherited {
		if match(key) {
			delete(t.inherited, key)
			t.touched[key] = true
		}
	}
}

// flush writes the changes since the last call in one transaction.
func (t *keyedTable[K]) flush(k kernel) error {
	if len(t.touched) == 0 {
		return nil
	}
	var before, after []element
	for key := range t.touched {
		next := slices.Concat(t.wanted[key], t.inherited[key])
		slices.SortFunc(next, element.compare)
		next = slices.Compact(next)
		before = append(before, t.written[key]...)
		after = append(after, next...)
		t.written[key] = next
		if len(next) == 0 {
			delete(t.written, key)
		}
	}
	clear(t.touched)
	switch {
	case t.dirty:
		return t.repair(k)
	case slices.Equal(before, after):
		return nil
	case !t.active: // repair creates the table
		return t.repair(k)
	}
	return t.replace(k, before, after)
}

// setNodeAddrs sets the sorted elements of nodeSet. They do not make the table necessary.
func (t *keyedTable[K]) setNodeAddrs(k kernel, elements []element) error {
	before := t.nodeAddrs
	t.nodeAddrs = elements
	switch {
	case t.dirty:
		return t.repair(k)
	case !t.active || slices.Equal(before, elements):
		return nil
	}
	return t.replace(k, before, elements)
}

// replace exchanges some elements of the active table for others.
func (t *keyedTable[K]) replace(k kernel, before, after []element) error {
	if err := k.commit(diff(t.with(before), t.with(after))...); err != nil {
		return t.repair(k)
	}
	return nil
}

// with returns a copy of the table that contains the given elements. It sorts them in place.
func (t *keyedTable[K]) with(elements []element) *nft.Table {
	slices.SortFunc(elements, element.compare)
	bySet := map[string][]nft.Element{}
	for _, e := range elements {
		bySet[e.set] = append(bySet[e.set], e.Element)
	}
	out := *t.table
	out.Sets = nil
	for _, s := range t.table.Sets {
		filled := *s
		filled.Members = bySet[s.Name]
		out.Sets = append(out.Sets, &filled)
	}
	return &out
}

// repair reads the table and writes the difference. It creates and deletes the table as necessary.
func (t *keyedTable[K]) repair(k kernel) error {
	var want *nft.Table
	if len(t.written) > 0 {
		lists := slices.Collect(maps.Values(t.written))
		want = t.with(slices.Concat(append(lists, t.nodeAddrs)...))
	}
	have, err := k.TakeOver(t.table, k.flags, false)
	if err == nil {
		var changes []nft.Change
		if have != nil { // CreateTable also marks an existing table without an owner as being in use
			changes = []nft.Change{{Op: nft.CreateTable, Table: have}}
		}
		err = k.commit(append(changes, diff(have, want)...)...)
	}
	t.dirty = err != nil
	if err != nil {
		t.refused = fmt.Errorf("%s: %w", t.purpose, err)
		return t.refused
	}
	t.refused = nil
	t.active = want != nil
	return nil
}

// read calls f for the counted elements that matched since the last call. It also restores a table that is missing,
// and deletes one that is no longer needed.
func (t *keyedTable[K]) read(k kernel, f func(hit)) (err error) {
	if t.active && !t.dirty {
		err = t.counters.read(k, t.table, f)
	}
	unneeded := t.active && len(t.written) == 0
	if t.dirty || unneeded || errors.Is(err, unix.ENOENT) {
		t.counters = nil
		return t.repair(k)
	}
	return err
}
