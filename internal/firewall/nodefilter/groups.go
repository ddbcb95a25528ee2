package nodefilter

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// groups denies the connections between local workloads and large AddressGroups. Each edition of a group is in the kernel once,
// in the newest version that any workload has, and workloads with equal denials share their rules.
//
// The table of a previous daemon is not updated. As with masqueraded clients, it stays beside the new one until it has no
// workloads left; see formerTable.
type groups struct {
	frame   *nft.Table // the parts of the table that never change; see groupFrame
	users   map[netip.Addr]groupUser
	denials map[string]*denial    // by their names
	lists   map[string]*groupList // by listName

	table    *nft.Table // the table as last written to the kernel; nil if there is none
	stale    bool       // there are changes that have not been written yet
	lost     bool       // the kernel's state is unknown
	refused  error      // why the latest attempt to start over failed
	writes   uint64
	former   []formerTable
	counters counters
}

// groupUser is the workload that has an address, with the names of its denials.
type groupUser struct {
	id      string
	denials []string
}

// groupList is a group with its sets.
type groupList struct {
	*policy.SharedGroup
	sets []cidrSet
}

// listName identifies the versions of a group that replace each other in the kernel.
func listName(g *policy.SharedGroup) string {
	if g.Edition == 0 {
		return g.Name
	}
	return fmt.Sprintf("%s %d", g.Name, g.Edition)
}

func newGroups(canReject bool) groups {
	return groups{
		frame:   groupFrame(canReject),
		users:   map[netip.Addr]groupUser{},
		denials: map[string]*denial{},
		lists:   map[string]*groupList{},
	}
}

// PutDenials sets the shared denials of a workload. It takes its addresses over from any other workload.
func (f *Filter) PutDenials(id string, addrs []netip.Addr, denials []policy.SharedDenial) error {
	names := make([]string, len(denials))
	for i := range denials {
		names[i] = denialName(&denials[i])
	}
	f.mu.Lock()
	defer f.unlock()
	for i, d := range denials {
		f.groups.add(names[i], d)
	}
	slices.Sort(names)
	f.groups.setUser(groupUser{id, slices.Compact(names)}, addrs)
	return f.groups.flush(f.kernel)
}

// DropInheritedDenials removes the previous daemon's shared denials for some addresses.
func (f *Filter) DropInheritedDenials(addrs []netip.Addr) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.groups.release(f.kernel, func(a netip.Addr) bool { return slices.Contains(addrs, a) })
}

// SharedGroups returns the groups in the kernel, and a counter of the changes of their table.
func (f *Filter) SharedGroups() (list []*policy.SharedGroup, writes uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, l := range f.groups.lists {
		list = append(list, l.SharedGroup)
	}
	return list, f.groups.writes
}

// add registers a denial, and the version of its group if that is the newest.
func (g *groups) add(name string, d policy.SharedDenial) {
	if l := g.lists[listName(d.Group)]; l == nil || l.Version < d.Group.Version {
		g.lists[listName(d.Group)] = &groupList{d.Group, cidrSets(d.Group)}
		g.stale = true
		for _, other := range g.denials {
			if listName(other.Group) == listName(d.Group) {
				other.Group = d.Group
				other.chains = nil
			}
		}
	}
	if g.denials[name] == nil {
		g.denials[name] = &denial{SharedDenial: d, name: name}
		g.stale = true
	}
}

// setUser makes u the user of exactly these addresses. An address without denials has no user.
func (g *groups) setUser(u groupUser, addrs []netip.Addr) {
	for a, old := range g.users {
		listed := slices.Contains(addrs, a)
		lostDenials := listed && len(u.denials) == 0
		givenUp := !listed && old.id == u.id
		if lostDenials || givenUp {
			delete(g.users, a)
			g.stale = true
		}
	}
	if len(u.denials) == 0 {
		return
	}
	for _, a := range addrs {
		g.stale = g.stale || !slices.Equal(g.users[a].denials, u.denials)
		g.users[a] = u
	}
}

func (g *groups) addrsByDenial() map[string][]netip.Addr {
	out := map[string][]netip.Addr{}
	for a, u := range g.users {
		for _, name := range u.denials {
			out[name] = append(out[name], a)
		}
	}
	return out
}

// dropUnused forgets the denials and groups that no workload has.
func (g *groups) dropUnused() {
	addrs := g.addrsByDenial()
	maps.DeleteFunc(g.denials, func(name string, _ *denial) bool { return addrs[name] == nil })
	used := map[string]bool{}
	for _, d := range g.denials {
		used[listName(d.Group)] = true
	}
	maps.DeleteFunc(g.lists, func(name string, _ *groupList) bool { return !used[name] })
}

// flush writes the changes since the last call. If that fails, it starts over with a new table.
func (g *groups) flush(k kernel) error {
	if g.stale && !g.lost {
		err := g.write(k)
		g.lost = err != nil
	}
	if !g.lost {
		return nil
	}
	g.table = nil
	g.counters = nil
	err := g.inherit(k)
	if err == nil {
		err = g.write(k)
	}
	if err != nil {
		g.refused = fmt.Errorf("filter AddressGroups: %w", err)
		return g.refused
	}
	g.refused = nil
	g.lost = false
	return g.release(k, func(a netip.Addr) bool { return g.users[a].id != "" })
}

// write commits the difference between the table and the current users. Elements are removed in a second transaction. An
// address that moves between sets is then in both for a moment, so a packet that is traversing the rules cannot miss it.
func (g *groups) write(k kernel) error {
	g.dropUnused()
	var want *nft.Table
	if g.table != nil {
		want = g.build(g.table.Name)
	} else if len(g.users) > 0 {
		want = g.build(freeName(GroupTable, g.former))
	}
	var first, second []nft.Change
	for _, c := range diff(g.table, want) {
		if c.Op == nft.DeleteElements {
			second = append(second, c)
		} else {
			first = append(first, c)
		}
	}
	g.writes++
	if err := k.commit(first...); err != nil {
		return err
	}
	if err := k.commit(second...); err != nil {
		return err
	}
	g.table = want
	g.stale = false
	return nil
}

// inherit makes all existing tables former tables.
func (g *groups) inherit(k kernel) (err error) {
	g.former, err = takeFormerTables(k, GroupTable, legacyGroupTable)
	return err
}

// release removes the matching addresses from the former tables.
func (g *groups) release(k kernel, match func(netip.Addr) bool) (err error) {
	if g.former, err = releaseFormer(k, g.former, match); err != nil {
		return fmt.Errorf("remove former rules for AddressGroups: %w", err)
	}
	return nil
}

// read calls f for the denied clients since the last call. It also restores a table that is missing, and deletes one
// that is no longer needed.
func (g *groups) read(k kernel, f func(hit)) error {
	if g.table == nil || g.lost {
		return g.flush(k)
	}
	err := g.counters.read(k, g.table, f)
	if err == nil && len(g.users) == 0 {
		if err = k.commit(diff(g.table, nil)...); err == nil {
			g.table = nil
			g.counters = nil
		}
	}
	g.lost = errors.Is(err, unix.ENOENT)
	if g.lost {
		return g.flush(k)
	}
	return err
}
