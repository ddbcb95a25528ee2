package firewall

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/sockdiag"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// addAccepted adds the recorded connections to a list of sockets. Their client ports are unknown and zero.
func (ns *Namespace) addAccepted(sockets *sockdiag.Sockets) error {
	for _, t := range ns.have.Tables {
		for _, s := range ruleset.Families {
			set := t.Set(s.AcceptedSet())
			if set == nil {
				continue
			}
			list, err := ns.dynamicElements(t, set)
			if err != nil && !nft.Stale(err) { // an earlier step of this update may have deleted the set
				return fmt.Errorf("list accepted connections: %w", err)
			}
			for _, e := range list {
				k := ruleset.ReadAccess(set, e)
				sockets.Open = append(sockets.Open, sockdiag.Socket{Local: netip.AddrPortFrom(netip.Addr{}, k.Port), Remote: netip.AddrPortFrom(k.Peer, 0)})
				sockets.Listening[k.Port] = true
			}
		}
	}
	return nil
}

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
	r := sync.OnceValue(func() *ruleset.Permissions { return ns.permissions(spec) })
	flushes := clearUDPCache(tables, revocation)
	for try := 1; ; try++ {
		changes, err := ns.stale(tables, r, revocation)
		if err == nil && try == deleteRecordsTries && !ns.features.destroys {
			// Older kernels refuse the whole transaction if one element has expired since it was read.
			changes, err = ns.rebuilt(changes, r())
		}
		if err == nil {
			err = ns.commit(append(changes, flushes...))
		}
		switch {
		case err == nil && len(changes) > 0 && try < deleteRecordsTries:
			flushes = nil
		case !nft.Stale(err) || try == deleteRecordsTries:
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
func (ns *Namespace) stale(tables []*Table, r func() *ruleset.Permissions, revocation ruleset.Revocation) ([]Change, error) {
	var out []Change
	var some [2][]permissionKey // elements of the set "served" to look up, indexed by Place
	for _, t := range tables {
		for _, s := range t.Sets {
			client := strings.HasPrefix(s.Name, "clients")
			v6 := strings.HasSuffix(s.Name, "6")
			switch {
			case !client && !strings.HasPrefix(s.Name, "served"):
				continue
			case client && !revocation.All && !slices.ContainsFunc(revocation.Egress, func(k ruleset.Access) bool { return k.Includes(identity.UDP) && k.Peer.Is6() == v6 }):
				continue
			case !client && !revocation.All && !slices.ContainsFunc(slices.Concat(revocation.Egress, revocation.Ingress), func(k ruleset.Access) bool { return k.WholePeer() && k.Peer.Is6() == v6 }):
				for _, k := range revocation.Ingress {
					if k.Peer.Is6() == v6 {
						some[t.Place] = append(some[t.Place], permissionKey{t, s, k})
					}
				}
				continue
			}
			elements, err := ns.dynamicElements(t, s)
			if err != nil {
				return nil, err
			}
			var stale []Element
			for _, e := range elements {
				if !r().Covers(s, e) {
					stale = append(stale, e)
				}
			}
			if len(stale) > 0 {
				out = append(out, Change{Op: DeleteElements, Table: t, Name: s.Name, Set: s, Elements: stale})
			}
		}
	}
	for p, list := range some {
		found, err := hasElements(ns.socket(Place(p)), list)
		if err != nil {
			return nil, err
		}
		for _, m := range found {
			if !r().AllowReply(m.access) {
				out = append(out, Change{Op: DeleteElements, Table: m.table, Name: m.set.Name, Set: m.set, Elements: []Element{m.access.Element()}})
			}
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

// widens reports whether a change deletes an exact ingress permission of a peer that a wider permission still allows.
// From then on, requests from that peer must be recorded in the reply set.
func widens(c Change, ingress func() *ruleset.SidePermissions) bool {
	for k := range ruleset.RemovedKeys(c, policy.Ingress) {
		if ingress().AllowsWidely(k) {
			return true
		}
	}
	return false
}

// addsEgressDenials reports whether a change adds egress denials. Before the change, responses may have passed because of an
// egress permission, so their requests were not recorded.
func addsEgressDenials(c Change) bool {
	return c.Op == AddElements && ruleset.IsDenySet(c.Name) && strings.HasPrefix(c.Name, policy.Egress.String())
}

// removesEgress reports whether a change deletes an exact egress permission for a peer that also has a wide ingress
// permission. Segments from that peer and port were not recorded, because they were taken for a server's responses, but
// they may belong to an incoming connection.
func removesEgress(c Change, ingress func() *ruleset.SidePermissions) bool {
	for k := range ruleset.RemovedKeys(c, policy.Egress) {
		if ingress().Admits(k.Peer) {
			return true
		}
	}
	return false
}

// recordExactRequests returns two lists of changes. before makes the guards also record requests that match exact
// permissions, ahead of the deletion of those permissions. after restores the regular rules.
func recordExactRequests(ingress func() *ruleset.SidePermissions, changes []Change) (before, after []Change) {
	for _, c := range changes {
		if !widens(c, ingress) {
			continue
		}
		chain := c.Table.Chain("served" + ruleset.Family{V6: c.Set.Key[0] == IPv6Addr}.Digit())
		if chain == nil || chain.Remembering == nil {
			continue
		}
		flush := Change{Op: FlushChain, Table: c.Table, Name: chain.Name, Chain: chain}
		add := Change{Op: AddRules, Table: c.Table, Name: chain.Name, Chain: chain.Remembering}
		before = append(before, flush, add)
		add.Chain = chain
		after = append(after, flush, add)
	}
	return before, after
}

// seeds returns the initial elements for the reply sets that changes create or start to use. They are the open TCP
// connections and, for a guard, the requests that the namespace's own table has recorded.
func (ns *Namespace) seeds(spec Spec, ingress func() *ruleset.SidePermissions, changes []Change) ([]Change, error) {
	tables, needsRecord := tablesToSeed(ingress, changes)
	if len(tables) == 0 {
		return nil, nil
	}
	sockets, err := ns.sockets()
	if err != nil {
		return nil, err
	}
	ns.addTranslated(spec, &sockets)
	if err := ns.addAccepted(&sockets); err != nil {
		return nil, err
	}
	acceptedKeys := acceptedKeys(spec, sockets, needsRecord)
	var out []Change
	for _, t := range tables {
		for i, s := range ruleset.Families {
			name := "served" + s.Digit()
			if t.Set(name) == nil { // the IPv6 set is missing while Spec.IPv6Later is set
				continue
			}
			out = append(out, Change{Op: AddElements, Table: t, Name: name, Set: t.Set(name), Elements: acceptedKeys[i], Timeout: ruleset.ReplyAllowedTime})
			if !ruleset.IsGuardTable(t) {
				continue
			}
			copied, err := ns.copyRequests(t, name)
			if err != nil {
				return nil, err
			}
			out = append(out, copied...)
		}
	}
	return slices.DeleteFunc(out, func(c Change) bool { return len(c.Elements) == 0 }), nil
}

// tablesToSeed returns the tables whose reply sets need initial elements, and a filter for the TCP connections to record.
func tablesToSeed(ingress func() *ruleset.SidePermissions, changes []Change) (tables []*Table, needsRecord func(sockdiag.Socket) bool) {
	removedEgress := map[ruleset.Access]bool{}
	all := false
	for _, c := range changes {
		guard := ruleset.IsGuardTable(c.Table)
		needed := guard && (c.Op == AddRules && c.Name == "sender" || addsEgressDenials(c)) ||
			c.Op == AddChain && c.Name == "in4_wide" || widens(c, ingress) && (guard || c.Table.Chain("in4_wide") != nil)
		all = all || needed
		if (guard || c.Table.Chain("in4_wide") != nil) && removesEgress(c, ingress) {
			needed = true
			for k := range ruleset.RemovedKeys(c, policy.Egress) {
				removedEgress[k] = true
			}
		}
		if needed && c.Table.Set("served4") != nil && !slices.Contains(tables, c.Table) {
			tables = append(tables, c.Table)
		}
	}
	return tables, func(s sockdiag.Socket) bool {
		return all || removedEgress[ruleset.Access{Peer: s.Remote.Addr(), Proto: identity.TCP, Port: s.Remote.Port()}]
	}
}

// acceptedKeys returns, by family, the keys of the selected incoming TCP connections that a wide permission allows.
func acceptedKeys(spec Spec, sockets sockdiag.Sockets, selected func(sockdiag.Socket) bool) [2][]Element {
	ingress := ruleset.NewSidePermissions(spec.Sides.Ingress)
	var p [2]ruleset.KeyBuilder
	for _, s := range sockets.Open {
		peer := s.Remote.Addr()
		port := s.Local.Port()
		if !selected(s) || !sockets.Listening[port] || !ingress.AllowsWidely(ruleset.Access{Peer: peer, Proto: identity.TCP, Port: port}) {
			continue
		}
		i := 0
		if peer.Is6() {
			i = 1
		}
		p[i].Entry(policy.Entry{Peer: identity.Single(peer), Protocol: identity.TCP, Port: port})
	}
	return [2][]Element{p[0].Keys(false), p[1].Keys(false)}
}
