package nodefilter

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// formerTable is a table for masqueraded clients or for groups that a newer table has replaced, typically after a restart
// of the daemon. It keeps filtering the addresses that have not been released from it yet. In every Bulkhead version,
// workloadsSet and classMap select those addresses, so only these sets are read.
type formerTable struct {
	table *nft.Table
	addrs map[netip.Addr][]*nft.Set // the sets that list each address
}

// takeFormerTables takes ownership of all tables whose names begin with one of the prefixes.
func takeFormerTables(k kernel, prefixes ...string) (tables []formerTable, err error) {
	err = k.EachTable(nft.FamilyINet, func(f nft.Family, name string, _ uint32) {
		begins := func(prefix string) bool { return strings.HasPrefix(name, prefix) }
		if f == nft.FamilyINet && slices.ContainsFunc(prefixes, begins) {
			table := &nft.Table{Place: nft.AtNode, Family: f, Name: name}
			tables = append(tables, formerTable{table: table, addrs: map[netip.Addr][]*nft.Set{}})
		}
	})
	if err != nil {
		return tables, err
	}
	for _, t := range tables {
		if err := t.take(k); err != nil {
			return tables, err
		}
	}
	return tables, nil
}

// take takes ownership of the table and reads its addresses.
func (t formerTable) take(k kernel) error {
	if err := k.commit(nft.Change{Op: nft.CreateTable, Table: t.table}); err != nil {
		return err
	}
	for _, s := range ruleset.Families {
		for _, name := range []string{workloadsSet, classMap} {
			set := &nft.Set{Name: name + s.Digit(), Key: nft.Key{s.AddrPart()}}
			err := k.eachElement(t.table, set, func(key string, _ uint64) {
				if a := firstAddr(set, nft.Element{Key: key}); !slices.Contains(t.addrs[a], set) {
					t.addrs[a] = append(t.addrs[a], set)
				}
			})
			if err != nil && !errors.Is(err, unix.ENOENT) {
				return err
			}
		}
	}
	return nil
}

// release removes the matching addresses, and deletes the table if none remains. Even the last addresses are removed
// first, because deleting a table that is still in use would drop the packets that are traversing its rules.
func (t formerTable) release(k kernel, match func(netip.Addr) bool) (deleted bool, err error) {
	var changes []nft.Change
	var released []netip.Addr
	for a, sets := range t.addrs {
		if !match(a) {
			continue
		}
		released = append(released, a)
		for _, s := range sets {
			elements := []nft.Element{{Key: string(a.AsSlice())}}
			changes = append(changes, nft.Change{
				Op:       nft.DeleteElements,
				Table:    t.table,
				Name:     s.Name,
				Set:      s,
				Elements: elements,
			})
		}
	}
	// If an element is missing, another program has deleted or changed the table, and it is of no more use.
	err = k.commit(changes...)
	damaged := errors.Is(err, unix.ENOENT)
	if err != nil && !damaged {
		return false, err
	}
	for _, a := range released {
		delete(t.addrs, a)
	}
	if !damaged && len(t.addrs) > 0 {
		return false, nil
	}
	if err = k.commit(diff(t.table, nil)...); err != nil && !errors.Is(err, unix.ENOENT) {
		return false, err
	}
	return true, nil
}

// releaseFormer removes the matching addresses from tables, and returns those that still exist.
func releaseFormer(k kernel, tables []formerTable, match func(netip.Addr) bool) (remaining []formerTable, err error) {
	for _, t := range tables {
		deleted, releaseErr := t.release(k, match)
		err = errors.Join(err, releaseErr)
		if !deleted {
			remaining = append(remaining, t)
		}
	}
	return remaining, err
}

// freeName returns the first name with a prefix that is not in use.
func freeName(prefix string, former []formerTable) string {
	inUse := func(name string) bool {
		return slices.ContainsFunc(former, func(t formerTable) bool { return t.table.Name == name })
	}
	name := prefix
	for n := 2; inUse(name); n++ {
		name = fmt.Sprintf("%s-%d", prefix, n)
	}
	return name
}
