package firewall

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// permissionKey identifies the set element that represents a permission.
type permissionKey struct {
	table  *Table
	set    *Set
	access ruleset.Access
}

// hasElements returns the elements of list that exist in the kernel.
func hasElements(s *nft.Socket, list []permissionKey) (found []permissionKey, err error) {
	var failed error
	err = s.QueryElements(len(list), func(i int, a *nft.Attrs) Family {
		a.Element(list[i].table.Name, list[i].set.Name, list[i].access.Element())
		return list[i].table.Family
	}, func(i int, errno unix.Errno, text string) {
		if k := list[i]; errno == 0 {
			found = append(found, k)
		} else if errno != unix.ENOENT {
			failed = s.Refusal(fmt.Sprintf("table %s: look for an element of set %s", k.table.Name, k.set.Name), errno, text)
		}
	})
	return found, cmp.Or(err, failed)
}

// The reply sets "served" and "clients" decide which responses pass, and the "recent" sets cache UDP verdicts. When
// permissions are revoked, the records that depend on them are deleted. When a guard begins to filter, it is seeded
// with the earlier requests.

// deleteRecordsTries limits how often records are read and deleted before the sets are rebuilt.
const deleteRecordsTries = 3

// deleteRevokedRecords deletes the records of revoked permissions from the reply sets. It repeats until it finds none, because a
// listing can miss elements; see [nft.Socket.ReadElements].
func (ns *Namespace) deleteRevokedRecords(tables []*Table, spec Spec, revocation ruleset.Revocation) error {
	if revocation.Only(identity.TCP) && !ruleset.Filters(spec, policy.Egress) {
		return nil // only egress rules use the records of TCP, and the change that adds such rules checks all records
	}
	kept := spec // only this copy moves to the heap, and most calls have returned by now
	permissions := sync.OnceValue(func() *ruleset.Permissions { return ns.permissions(kept) })
	flushes := clearUDPCache(tables, revocation)
	for try := 1; ; try++ {
		lastTry := try == deleteRecordsTries
		changes, err := ns.stale(tables, permissions, revocation)
		if err == nil && lastTry && !ns.features.destroys {
			// Older kernels refuse the whole transaction if one element has expired since it was read.
			changes, err = ns.rebuilt(changes, permissions())
		}
		if err == nil {
			err = ns.commit(append(changes, flushes...))
		}
		switch {
		case lastTry:
			return err
		case err == nil && len(changes) > 0:
			flushes = nil // the caches are flushed only once
		case !nft.Stale(err): // no record is left, or another try would not help
			return err
		}
	}
}

// clearUDPCache returns the changes that flush the caches of UDP verdicts. Flows that are still allowed are cached
// again.
func clearUDPCache(tables []*Table, revocation ruleset.Revocation) (out []Change) {
	if !revocation.Affects(identity.UDP) {
		return nil
	}
	for _, t := range tables {
		for _, s := range t.Sets {
			if strings.HasPrefix(s.Name, ruleset.UDPCacheOut) || strings.HasPrefix(s.Name, ruleset.UDPCacheIn) {
				out = append(out, Change{Op: FlushSet, Table: t, Name: s.Name, Set: s})
			}
		}
	}
	return out
}

// stale returns the deletions of the records that policy no longer allows.
//
// An element of the set "served" has the key of an ingress permission, so it is looked up directly if that permission
// is revoked. If a whole peer is revoked, which also affects echo requests, the set is listed. The key of the set
// "clients" includes the local port, so that set is always listed.
func (ns *Namespace) stale(tables []*Table, permissions func() *ruleset.Permissions, revocation ruleset.Revocation) ([]Change, error) {
	var out []Change
	var lookups [2][]permissionKey // elements of the set "served" to look up, indexed by Place
	for _, t := range tables {
		for _, s := range t.Sets {
			v6 := strings.HasSuffix(s.Name, "6")
			if needsListing(s, v6, revocation) {
				revoked, err := ns.uncoveredElements(t, s, permissions)
				if err != nil {
					return nil, err
				}
				if len(revoked) > 0 {
					out = append(out, Change{Op: DeleteElements, Table: t, Name: s.Name, Set: s, Elements: revoked})
				}
			} else if strings.HasPrefix(s.Name, "served") {
				for _, k := range revocation.Ingress {
					if k.Peer.Is6() == v6 {
						lookups[t.Place] = append(lookups[t.Place], permissionKey{t, s, k})
					}
				}
			}
		}
	}
	for place, list := range lookups {
		found, err := hasElements(ns.socket(Place(place)), list)
		if err != nil {
			return nil, err
		}
		for _, k := range found {
			if !permissions().AllowReply(k.access) {
				out = append(out, Change{Op: DeleteElements, Table: k.table, Name: k.set.Name, Set: k.set, Elements: []Element{k.access.Element()}})
			}
		}
	}
	return out, nil
}

// needsListing reports whether s is a reply set whose revoked records can be found only by listing it.
func needsListing(s *Set, v6 bool, revocation ruleset.Revocation) bool {
	includesUDP := func(k ruleset.Access) bool { return k.Includes(identity.UDP) && k.Peer.Is6() == v6 }
	wholePeer := func(k ruleset.Access) bool { return k.WholePeer() && k.Peer.Is6() == v6 }
	switch {
	case strings.HasPrefix(s.Name, "clients"):
		return revocation.All || slices.ContainsFunc(revocation.Egress, includesUDP)
	case strings.HasPrefix(s.Name, "served"):
		return revocation.All || slices.ContainsFunc(revocation.Egress, wholePeer) || slices.ContainsFunc(revocation.Ingress, wholePeer)
	}
	return false
}

// uncoveredElements lists a reply set and returns the elements that no permission covers.
func (ns *Namespace) uncoveredElements(t *Table, s *Set, permissions func() *ruleset.Permissions) ([]Element, error) {
	elements, err := ns.dynamicElements(t, s)
	if err != nil {
		return nil, err
	}
	var out []Element
	for _, e := range elements {
		if !permissions().Covers(s, e) {
			out = append(out, e)
		}
	}
	return out, nil
}

// dynamicElements returns the elements of a dynamic set.
func (ns *Namespace) dynamicElements(t *Table, s *Set) ([]Element, error) {
	got := &Set{Name: s.Name, Key: s.Key, Dynamic: true}
	err := ns.socket(t.Place).ReadElements(t, got, "table "+t.Name)
	return got.Members, err
}
