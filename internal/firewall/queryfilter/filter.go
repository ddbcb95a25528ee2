// Package queryfilter maintains the table in which a node filters the DNS queries of all its workloads.
//
// The chains that read a packet exist once, and lists share the states of their automata; see [dnsmatch.Pool]. A workload
// adds a few chains for its interface, and the states that only its list has. The first workload creates the table, and
// the last one deletes it.
//
// The numbers of the states are known only to the process that wrote them. A table of an earlier process is therefore
// never extended, and neither is a damaged one. Each workload moves to a new table when its rules are next applied, and
// leaves the old one afterward, so that its queries are filtered throughout.
//
//	filter.go   adds and removes workloads, and chooses their table
//	table.go    the changes to one table
//	check.go    compares the tables with the kernel
package queryfilter

import (
	"errors"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// ErrNotApplied means that a workload's filter on the node could not be written, although its other rules were.
var ErrNotApplied = errors.New("the node's filter for DNS queries is not up to date")

// Filter has the shared tables of one node. Its workloads are named by the host ends of their interfaces. It is safe for
// concurrent use.
type Filter struct {
	sock          *nft.Socket
	foreignWrites func() (uint32, error)

	// writing is held during a change, and protects sock and the tables. The list of tables, their members and their
	// damage change only while mu is held too, so that a workload without a filter never waits for the kernel.
	writing sync.Mutex
	mu      sync.Mutex
	tables  []*table
}

// Kernel describes how to write a table on this kernel.
type Kernel struct {
	TableFlags uint32
	NewBatch   func() *nft.Batch
}

// Open returns a Filter that writes through sock, and finds the tables of earlier processes. It changes no rule.
// foreignWrites returns a counter that changes when another program writes to the node's ruleset.
func Open(sock *nft.Socket, foreignWrites func() (uint32, error)) (*Filter, error) {
	heads, err := sharedTables(sock)
	if err != nil {
		return nil, err
	}

	f := &Filter{sock: sock, foreignWrites: foreignWrites}
	for _, head := range heads {
		t := &table{head: head, members: map[string]*member{}}
		parts, err := t.listParts(sock)
		if err != nil {
			return nil, err
		}
		for host, own := range parts {
			t.members[host] = &member{parts: own}
		}
		f.tables = append(f.tables, t)
	}
	return f, nil
}

// sharedTables returns the names of the node's shared tables. It includes those that another socket still owns, because
// their workloads must leave them later.
func sharedTables(sock *nft.Socket) (heads []*nft.Table, err error) {
	defer func() { sock.IgnoreInterrupted = false }()
	for try := 1; ; try++ {
		sock.IgnoreInterrupted = try == nft.ApplyTries // other programs may write all the time
		heads = nil
		err = sock.EachTable(0, func(family nft.Family, name string, _ uint32) {
			if ruleset.IsSharedQueryTable(name) {
				heads = append(heads, &nft.Table{Place: nft.AtNode, Family: family, Name: name})
			}
		})
		if !nft.Retry(err) || try == nft.ApplyTries {
			return heads, err
		}
	}
}

// Has reports whether an interface has a filter, possibly from an earlier process.
func (f *Filter) Has(host string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.ContainsFunc(f.tables, func(t *table) bool { return t.members[host] != nil })
}

// Set makes an entry the filter of its interface, and returns the number of changes. If the entry cannot be written, the
// interface keeps the filter that it had.
func (f *Filter) Set(e ruleset.QueryEntry, k Kernel) (changes int, err error) {
	f.writing.Lock()
	defer f.writing.Unlock()
	if err := f.removeRenamed(e); err != nil {
		return 0, err
	}

	var t *table
	err = untilCurrent(func() error {
		t = f.current(e.Layout)
		if t == nil {
			t = newTable(e.Layout, k)
		}
		changes, err = f.put(t, e)
		return err
	})
	if err != nil {
		return 0, err
	}

	for _, other := range slices.Clone(f.tables) {
		if other != t && other.members[e.Host] != nil {
			err = errors.Join(err, f.remove(other, e.Host))
		}
	}
	f.collect(t)
	return changes, err
}

// removeRenamed removes the filter that an interface has under an earlier name.
func (f *Filter) removeRenamed(e ruleset.QueryEntry) error {
	if t := f.current(e.Layout); t != nil {
		for host, m := range t.members {
			if host != e.Host && m.start.Index == e.Index {
				return f.remove(t, host)
			}
		}
	}
	return nil
}

// current returns the table that new entries of a layout go to, or nil.
func (f *Filter) current(layout ruleset.QueryLayout) *table {
	for _, t := range f.tables {
		if t.extensible() && t.layout == layout {
			return t
		}
	}
	return nil
}

// Remove removes the filter of an interface, if it has one.
func (f *Filter) Remove(host string) error {
	f.writing.Lock()
	defer f.writing.Unlock()
	var err error
	for _, t := range slices.Clone(f.tables) {
		if t.members[host] != nil {
			err = errors.Join(err, f.remove(t, host))
		}
	}
	return err
}

// Sweep removes the filters of the interfaces that keep rejects, and returns those. It also frees unused states.
func (f *Filter) Sweep(keep func(host string) bool) (removed []string, err error) {
	f.writing.Lock()
	defer f.writing.Unlock()
	for _, t := range slices.Clone(f.tables) {
		if head, _ := f.sock.ReadHead(t.head); head != nil && head.Owner != 0 && head.Owner != f.sock.Port {
			continue // another process owns it
		}
		if len(t.members) == 0 {
			err = errors.Join(err, f.deleteTable(t))
		}
		for host := range t.members {
			if keep(host) {
				continue
			}
			removeErr := f.remove(t, host)
			if err = errors.Join(err, removeErr); removeErr == nil {
				removed = append(removed, host)
			}
		}
		f.collect(t)
	}
	return removed, err
}

// put writes an entry to a table, which it creates if that has no members.
func (f *Filter) put(t *table, e ruleset.QueryEntry) (int, error) {
	old := t.members[e.Host]
	if old != nil && (old.damaged || old.start.Index != e.Index) { // the kernel may have removed its base chain
		if err := t.readMember(f.sock, e.Host); err != nil {
			return 0, err
		}
	}
	m, changes := t.changesFor(e)
	if err := f.sock.Commit(t.kernel.NewBatch().Encode(t.kernel.TableFlags, changes...)); err != nil {
		t.pool.Keep(t.usedStates())
		f.afterFailure(t, e.Host, err)
		return 0, err
	}

	t.release(old)
	f.update(func() {
		t.members[e.Host] = m
		if !slices.Contains(f.tables, t) {
			f.tables = append(f.tables, t)
		}
	})
	return len(changes), nil
}

// remove deletes the parts of an interface from a table, or the table with its last interface.
func (f *Filter) remove(t *table, host string) error {
	if len(t.members) == 1 {
		return f.deleteTable(t)
	}
	m := t.members[host]
	err := untilCurrent(func() error {
		if m.damaged {
			if err := t.readMember(f.sock, host); err != nil {
				return err
			}
		}
		err := f.sock.CommitChanges(0, t.changesWithout(m)...)
		if err != nil {
			f.afterFailure(t, host, err)
		}
		return err
	})
	if err == nil {
		t.release(m)
		f.update(func() { delete(t.members, host) })
	}
	return err
}

func (f *Filter) deleteTable(t *table) error {
	err := untilCurrent(func() error {
		err := f.sock.CommitChanges(0, nft.Change{Op: nft.DeleteTable, Table: t.head})
		if errors.Is(err, unix.ENOENT) {
			return nil
		}
		return err
	})
	if err == nil {
		f.update(func() {
			clear(t.members)
			f.tables = slices.DeleteFunc(f.tables, func(o *table) bool { return o == t })
		})
	}
	return err
}

// collect deletes the states of a table that are no longer needed.
func (f *Filter) collect(t *table) {
	if !t.extensible() || len(t.members) == 0 {
		return
	}
	if err := f.sock.CommitChanges(0, t.expireStates()...); err != nil {
		f.update(func() { t.damaged = true }) // the kernel may still have states whose numbers count as free
	}
}

// afterFailure finds out what the kernel has, if an error suggests that it differs from a table's record.
func (f *Filter) afterFailure(t *table, host string, err error) {
	if len(t.members) == 0 {
		_ = f.deleteTable(t) // it exists only if the reply was lost
		return
	}
	if !mayDiffer(err) {
		return
	}
	if m := t.members[host]; m != nil {
		m.damaged = true
	}
	if !t.extensible() {
		return
	}
	if have, err := t.read(f.sock, t.frame); err != nil || len(t.sharedRepairs(have)) > 0 {
		f.update(func() { t.damaged = true })
	}
	if t.members[host] == nil { // leftover chains may have its names, or it was added although the reply was lost
		if parts, err := t.listParts(f.sock); err == nil && parts[host] != nil {
			f.update(func() { t.members[host] = &member{parts: parts[host], damaged: true} })
		}
	}
}

// mayDiffer reports whether an error may mean that the kernel has other rules than expected.
func mayDiffer(err error) bool { return nft.Stale(err) || nft.Retry(err) }

// untilCurrent repeats a change while it fails because the kernel had other rules than expected.
func untilCurrent(change func() error) (err error) {
	const tries = 3
	for range tries {
		if err = change(); !mayDiffer(err) {
			break
		}
	}
	return err
}

func (f *Filter) update(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
}
