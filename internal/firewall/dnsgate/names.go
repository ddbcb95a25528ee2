package dnsgate

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Learned is the permissions that one address has because of its DNS names.
type Learned struct {
	Addr    netip.Addr
	Entries []policy.Entry // the permissions, whose peer is Addr; an empty list revokes the address
	Until   time.Time      // expiry; the kernel removes the address ruleset.NameSpare after it; zero means until revoked
}

// Names tracks the addresses that DNS names allow for one workload, and computes the changes to its DNS name sets. The
// zero value is empty. It is not safe for concurrent use.
type Names struct {
	byAddr map[netip.Addr]*address
}

// Addrs returns the allowed addresses, sorted.
func (n *Names) Addrs() []netip.Addr {
	return slices.SortedFunc(maps.Keys(n.byAddr), netip.Addr.Compare)
}

// Entries returns the permissions that an address has because of its names.
func (n *Names) Entries(a netip.Addr) []policy.Entry {
	if h := n.byAddr[a]; h != nil {
		return h.entries
	}
	return nil
}

// address is the state of one allowed address.
type address struct {
	entries  []policy.Entry
	elements map[string][]nft.Element // keyed by the name of the set
	expires  time.Time                // when its elements expire
}

// Change is a change to one DNS name set, independent of the table.
type Change struct {
	op      nft.Op
	set     string
	list    []nft.Element
	timeout time.Duration
}

// Changes is the result of [Names.Update]. More has the additions and timeout extensions, and Less has the deletions.
type Changes struct {
	More, Less []Change
	Shrinks    bool // a permission is revoked
}

// Update records addresses and returns the changes to the sets.
func (n *Names) Update(list []Learned, now time.Time) (c Changes) {
	if n.byAddr == nil {
		n.byAddr = map[netip.Addr]*address{}
	}
	for _, l := range list {
		old := n.byAddr[l.Addr]
		if old == nil {
			old = &address{}
		}
		h := &address{l.Entries, ruleset.NameElements(l.Addr, l.Entries), old.expires}
		if n.byAddr[l.Addr] = h; len(h.elements) == 0 {
			delete(n.byAddr, l.Addr)
		}
		until := l.Until
		spare := ruleset.NameSpare
		if until.IsZero() {
			until = now
			spare = ruleset.NameForever
		}
		extend := until.Add(spare / 2).After(old.expires)
		if extend {
			h.expires = until.Add(spare)
		}
		c.add(old, h, extend, max(h.expires.Sub(now), time.Second))
	}
	return c
}

// add appends the changes for one address. To extend the timeout of an element, it is deleted and added in the same
// transaction.
func (c *Changes) add(old, now *address, extend bool, timeout time.Duration) {
	sets := slices.Collect(maps.Keys(old.elements))
	sets = append(sets, slices.Collect(maps.Keys(now.elements))...)
	slices.Sort(sets)
	for _, set := range slices.Compact(sets) {
		removed, added := nft.DiffElements(old.elements[set], now.elements[set])
		c.Shrinks = c.Shrinks || len(removed) > 0
		del := func(list *[]Change, e []nft.Element) {
			if len(e) > 0 {
				*list = append(*list, Change{op: nft.DeleteElements, set: set, list: e})
			}
		}
		if strings.Contains(set, "_nets") || strings.Contains(set, "_icmp") {
			del(&c.More, removed) // delete these first, because the new intervals may overlap them
		} else {
			del(&c.Less, removed)
		}
		if extend {
			stay := slices.DeleteFunc(slices.Clone(now.elements[set]), func(e nft.Element) bool { return slices.Contains(added, e) })
			del(&c.More, stay)
			added = now.elements[set]
		}
		if len(added) > 0 {
			c.More = append(c.More, Change{nft.AddElements, set, added, timeout})
		}
	}
}

// InTables returns the changes for each table that has the sets.
func InTables(tables []*nft.Table, list []Change) []nft.Change {
	var out []nft.Change
	for _, t := range tables {
		for _, c := range list {
			if s := t.Set(c.set); s != nil {
				out = append(out, nft.Change{Op: c.op, Table: t, Name: c.set, Set: s, Elements: c.list, Timeout: c.timeout})
			}
		}
	}
	return out
}

// Fill returns the changes that add all addresses to the DNS name sets of the given tables. If flush is set, the sets
// are emptied first.
func (n *Names) Fill(tables []*nft.Table, flush bool) []nft.Change {
	var out []nft.Change
	now := time.Now()
	for _, t := range tables {
		for _, s := range t.Sets {
			if flush && nameSet(s.Name) {
				out = append(out, nft.Change{Op: nft.FlushSet, Table: t, Name: s.Name, Set: s})
			}
		}
		for _, h := range n.byAddr {
			var list []Change
			for set, elements := range h.elements {
				list = append(list, Change{nft.AddElements, set, elements, max(h.expires.Sub(now), time.Second)})
			}
			out = append(out, InTables([]*nft.Table{t}, list)...)
		}
	}
	return out
}

// nameSet reports whether a set has addresses that were learned from DNS responses.
func nameSet(name string) bool { return strings.Contains(name, ruleset.NamesSuffix) }
