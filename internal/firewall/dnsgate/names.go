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
	Until   time.Time      // when they expire, or zero for never; the kernel keeps them for ruleset.NameSpare longer
}

// Names tracks the addresses that DNS names allow for one workload, and computes the changes to its DNS name sets. The
// zero value is empty. It is not safe for concurrent use.
type Names struct {
	byAddr  map[netip.Addr]*address
	planned map[netip.Addr]Learned // the change in progress
}

// Addrs returns the allowed addresses, sorted.
func (n *Names) Addrs() []netip.Addr {
	return slices.SortedFunc(maps.Keys(n.byAddr), netip.Addr.Compare)
}

// Entries returns the permissions that an address has because of its names, once the planned change is complete.
func (n *Names) Entries(a netip.Addr) []policy.Entry {
	if l, planned := n.planned[a]; planned {
		return l.Entries
	}
	return n.recorded(a)
}

func (n *Names) recorded(a netip.Addr) []policy.Entry {
	if state := n.byAddr[a]; state != nil {
		return state.entries
	}
	return nil
}

// Plan begins a change, which [Names.Widen] and [Names.Narrow] carry out. An empty list ends it.
func (n *Names) Plan(list []Learned) {
	n.planned = nil
	if len(list) > 0 {
		n.planned = make(map[netip.Addr]Learned, len(list))
	}
	for _, l := range list {
		n.planned[l.Addr] = l
	}
}

// Widen adds the planned permissions to the recorded ones. It deletes only elements that it merges into others.
func (n *Names) Widen(now time.Time) Changes {
	var list []Learned
	for _, l := range n.planned {
		if len(l.Entries) == 0 {
			continue
		}
		for _, old := range n.recorded(l.Addr) {
			samePorts := func(e policy.Entry) bool { e.Rule = old.Rule; return e == old }
			if !slices.ContainsFunc(l.Entries, samePorts) {
				l.Entries = append(slices.Clip(l.Entries), old)
			}
		}
		list = append(list, l)
	}
	return n.Update(list, now)
}

// Narrow leaves the addresses of the planned change with only their planned permissions.
func (n *Names) Narrow(now time.Time) Changes {
	var list []Learned
	for _, l := range n.planned {
		if !slices.Equal(l.Entries, n.recorded(l.Addr)) {
			list = append(list, l)
		}
	}
	return n.Update(list, now)
}

// address is the state of one allowed address.
type address struct {
	entries  []policy.Entry
	elements map[string][]nft.Element // keyed by the name of the set
	expires  time.Time                // when its elements expire
}

// timeout returns the time until the elements expire, which is at least a second.
func (a *address) timeout(now time.Time) time.Duration { return max(a.expires.Sub(now), time.Second) }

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
		state := &address{entries: l.Entries, elements: ruleset.NameElements(l.Addr, l.Entries), expires: old.expires}
		n.byAddr[l.Addr] = state
		if len(state.elements) == 0 {
			delete(n.byAddr, l.Addr)
		}
		until := l.Until
		spare := ruleset.NameSpare
		if until.IsZero() {
			until = now
			spare = ruleset.NameForever
		}
		// Extend the timeout only when less than half of the spare time is left, so that not every answer changes the sets.
		extend := until.Add(spare / 2).After(old.expires)
		if extend {
			state.expires = until.Add(spare)
		}
		c.add(old, state, extend, state.timeout(now))
	}
	return c
}

// add appends the changes for one address. To extend the timeout of an element, it is deleted and added in the same
// transaction.
func (c *Changes) add(before, after *address, extend bool, timeout time.Duration) {
	sets := slices.Collect(maps.Keys(before.elements))
	sets = slices.AppendSeq(sets, maps.Keys(after.elements))
	slices.Sort(sets)
	for _, set := range slices.Compact(sets) {
		wanted := after.elements[set]
		removed, added := nft.DiffElements(before.elements[set], wanted)
		c.Shrinks = c.Shrinks || len(removed) > 0
		hasIntervals := strings.Contains(set, "_nets") || strings.Contains(set, "_icmp")
		if hasIntervals {
			c.More = appendDeletion(c.More, set, removed) // delete these first, because the new intervals may overlap them
		} else {
			c.Less = appendDeletion(c.Less, set, removed)
		}
		if extend {
			isNew := func(e nft.Element) bool { return slices.Contains(added, e) }
			unchanged := slices.DeleteFunc(slices.Clone(wanted), isNew)
			c.More = appendDeletion(c.More, set, unchanged)
			added = wanted
		}
		if len(added) > 0 {
			c.More = append(c.More, Change{op: nft.AddElements, set: set, list: added, timeout: timeout})
		}
	}
}

// appendDeletion appends the deletion of some elements from a set, unless there are none.
func appendDeletion(changes []Change, set string, elements []nft.Element) []Change {
	if len(elements) == 0 {
		return changes
	}
	return append(changes, Change{op: nft.DeleteElements, set: set, list: elements})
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
		for _, state := range n.byAddr {
			var list []Change
			for set, elements := range state.elements {
				list = append(list, Change{nft.AddElements, set, elements, state.timeout(now)})
			}
			out = append(out, InTables([]*nft.Table{t}, list)...)
		}
	}
	return out
}

// nameSet reports whether a set has addresses that were learned from DNS responses.
func nameSet(name string) bool { return strings.Contains(name, ruleset.NamesSuffix) }
