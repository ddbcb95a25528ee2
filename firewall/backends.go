package firewall

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// BackendFilter drops new connections that the node has translated from a Service address to a denied backend. One
// table serves all workloads, and it exists only while it has elements. It is safe for concurrent use.
type BackendFilter struct {
	mu     sync.Mutex
	sock   *nft.Socket
	flags  uint32
	table  *Table
	owners map[string][]backendElement // by workload ID
	refs   map[backendElement]int      // two workloads share elements while an address changes hands
	counts map[backendElement]uint64   // packets at the last Read
	active bool                        // the table may exist
	dirty  bool                        // the kernel's state is unknown, so the next write replaces the table
}

// BackendRules are one workload's part of the filter.
type BackendRules struct {
	Clients   []netip.Addr // the workload's source addresses
	Denied    []policy.DeniedBackend
	AlertOnly bool // connections to Denied are recorded but not dropped
	// Draining are the Service ports that the workload's ruleset allows only for connections that are already open.
	Draining []identity.VIPKey
}

// inheritedOwner owns the elements that a previous daemon left.
const inheritedOwner = ""

// OpenBackendFilter opens the filter of the caller's namespace, which g then owns. The elements of a previous daemon
// stay active until [BackendFilter.DropInherited].
func OpenBackendFilter(g *Guards) (*BackendFilter, error) {
	sock, flags, err := openNodeSocket()
	if err != nil {
		return nil, err
	}
	sock.CommitThrough(g.sock, g.commit)
	f := &BackendFilter{sock: sock, flags: flags, table: backendTable(), owners: map[string][]backendElement{}, refs: map[backendElement]int{}}
	var inherited []backendElement
	for _, set := range f.table.Sets {
		if set.Dynamic {
			continue
		}
		err := eachElement(sock, f.table, set, func(key string, _ uint64) { inherited = append(inherited, backendElement{set.Name, key}) })
		if err != nil && !errors.Is(err, unix.ENOENT) {
			return nil, errors.Join(fmt.Errorf("read the Service backend filter: %w", err), sock.Close())
		}
		f.active = f.active || err == nil
	}
	f.dirty = f.active
	_ = f.putLocked(inheritedOwner, inherited) // Read retries and reports a failure
	return f, nil
}

// Put replaces a workload's rules with the union of the given ones. After an error they remain wanted, and the next Put
// or Read writes them again.
func (f *BackendFilter) Put(id string, rules ...BackendRules) error {
	var elements []backendElement
	for _, r := range rules {
		elements = append(elements, r.elements()...)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.putLocked(id, elements)
}

// DropInherited removes the previous daemon's elements for the matching client addresses, unless they were put again.
func (f *BackendFilter) DropInherited(match func(client netip.Addr) bool) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.putLocked(inheritedOwner, slices.DeleteFunc(slices.Clone(f.owners[inheritedOwner]), func(e backendElement) bool { return match(e.client()) }))
}

func (f *BackendFilter) putLocked(id string, elements []backendElement) error {
	var added, removed []backendElement
	for _, e := range elements {
		if f.refs[e]++; f.refs[e] == 1 {
			added = append(added, e)
		}
	}
	for _, e := range f.owners[id] {
		if f.refs[e]--; f.refs[e] == 0 {
			delete(f.refs, e)
			removed = append(removed, e)
		}
	}
	if f.owners[id] = elements; len(elements) == 0 {
		delete(f.owners, id)
	}
	if !f.dirty && len(added)+len(removed) == 0 {
		return nil
	}
	if f.active && !f.dirty {
		b := nft.NewBatch()
		f.encode(b, AddElements, added)
		f.encode(b, DeleteElements, removed)
		if f.sock.Commit(b) == nil {
			return nil
		}
	}
	return f.replaceLocked()
}

// replaceLocked writes the whole table in one transaction, or deletes it if it has no elements.
func (f *BackendFilter) replaceLocked() error {
	b := nft.NewBatch()
	b.NewTable(f.table, f.flags) // there may be none to delete
	nft.EncodeChange(Change{Op: DeleteTable, Table: f.table}, b, f.flags)
	if len(f.refs) > 0 {
		for _, c := range Diff(nil, &Ruleset{Tables: []*Table{f.table}}) {
			nft.EncodeChange(c, b, f.flags)
		}
		f.encode(b, AddElements, slices.Collect(maps.Keys(f.refs)))
	}
	if err := f.sock.Commit(b); err != nil {
		f.dirty = true
		return fmt.Errorf("write the Service backend filter: %w", err)
	}
	f.active, f.dirty, f.counts = len(f.refs) > 0, false, nil
	return nil
}

func (f *BackendFilter) encode(b *nft.Batch, op Op, elements []backendElement) {
	bySet := map[string][]Element{}
	for _, e := range elements {
		bySet[e.set] = append(bySet[e.set], Element{Key: e.key})
	}
	for name, list := range bySet {
		nft.EncodeChange(Change{Op: op, Table: f.table, Name: name, Set: f.table.Set(name), Elements: list}, b, f.flags)
	}
}

// Read returns the connections that matched the filter since the last call. Their Workload is not set. It also restores
// a table that is missing, and deletes one that is no longer needed.
func (f *BackendFilter) Read() (records []flow.Record, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.active && !f.dirty {
		records, err = f.recordsLocked()
	}
	if f.dirty || errors.Is(err, unix.ENOENT) || f.active && len(f.refs) == 0 {
		err = f.replaceLocked()
	}
	return records, err
}

func (f *BackendFilter) recordsLocked() (out []flow.Record, err error) {
	counts := map[backendElement]uint64{}
	for _, s := range families {
		for _, name := range []string{droppedSet, wouldDropSet} {
			err := eachElement(f.sock, f.table, f.table.Set(name+s.digit()), func(key string, packets uint64) {
				e := backendElement{name, key}
				before := f.counts[e]
				if counts[e] = packets; packets < before {
					before = 0 // the element expired and was added again
				}
				if packets > before {
					r := s.backendRecord(name, []byte(key))
					r.Time, r.Count = time.Now(), packets-before
					out = append(out, r)
				}
			})
			if err != nil {
				return nil, fmt.Errorf("read the Service backend filter: %w", err)
			}
		}
	}
	f.counts = counts
	return out, nil
}

// Close releases the filter. The table stays active.
func (f *BackendFilter) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.sock.Close()
}
