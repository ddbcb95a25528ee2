package firewall

import (
	"errors"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
)

// ownTable identifies the table in the workload's namespace.
func (ns *Namespace) ownTable() *Table {
	regular := &Table{Place: InWorkload, Family: FamilyINet, Name: TableName}
	return ns.asLoaded(&Ruleset{Tables: []*Table{regular}}).Tables[0]
}

// copyRequests returns the changes that copy a reply set and its fallbacks to a guard. The source is the table of the
// interface's virtual machine if there is one, and otherwise the table in the namespace.
func (ns *Namespace) copyRequests(guard *Table, name string) ([]Change, error) {
	served := guard.Set(name)
	ports := guard.Set(nftnames.PortsPrefix + name)
	from := ns.ownTable()
	guest := ruleset.FindTable(ns.have, &Table{Place: AtNode, Family: guard.Family, Name: guard.Name + ruleset.MachineSuffix})
	if guest != nil && guest.Set(name) != nil {
		from = guest
	}
	exact, err := ns.dynamicElements(from, served)
	if err != nil {
		return nil, err
	}
	var overflowed []Element
	for _, s := range []*Set{ruleset.SpillSet(served), ruleset.LocalPortsSet(served)} {
		_, err := ns.socket(from.Place).ListElements(from, s, "table "+from.Name) // fills s.Members
		if err != nil && !errors.Is(err, unix.ENOENT) {
			return nil, err
		}
		overflowed = append(overflowed, s.Members...)
	}
	return []Change{
		{Op: AddElements, Table: guard, Name: served.Name, Set: served, Elements: exact},
		{Op: AddElements, Table: guard, Name: ports.Name, Set: ports, Elements: portsOf(overflowed)},
	}, nil
}

// rebuilt replaces deletions from reply sets with changes that flush the sets and add the allowed elements again.
func (ns *Namespace) rebuilt(deletions []Change, r *ruleset.Permissions) (out []Change, err error) {
	onePerSet := slices.CompactFunc(deletions, func(a, b Change) bool { return a.Set == b.Set }) // modifies the caller's slice
	for _, c := range onePerSet {
		all, err := ns.dynamicElements(c.Table, c.Set)
		if err != nil {
			return nil, err
		}
		all = slices.DeleteFunc(all, func(e Element) bool { return !r.Covers(c.Set, e) })
		flush := Change{Op: FlushSet, Table: c.Table, Name: c.Name, Set: c.Set}
		datagrams := Change{Op: AddElements, Table: c.Table, Name: c.Name, Set: c.Set}
		connections := Change{Op: AddElements, Table: c.Table, Name: c.Name, Set: c.Set, Timeout: ruleset.ReplyAllowedTime}
		for _, e := range all[:min(len(all), int(c.Set.Size))] {
			if p := ruleset.ReadAccess(c.Set, e).Proto; p == identity.TCP || p == identity.SCTP {
				connections.Elements = append(connections.Elements, e)
			} else {
				datagrams.Elements = append(datagrams.Elements, e)
			}
		}
		out = append(out, flush, datagrams, connections)
	}
	return out, nil
}

// byPort converts additions to the reply set "served" into additions to its per-port fallback set, which cannot
// overflow.
func byPort(seeds []Change) []Change {
	out := slices.Clone(seeds)
	for i := range out {
		c := &out[i]
		c.Name = nftnames.PortsPrefix + strings.TrimPrefix(c.Name, nftnames.PortsPrefix)
		c.Set = c.Table.Set(c.Name)
		c.Elements = portsOf(c.Elements)
	}
	return out
}

// portOf returns the element of a per-port fallback set that covers an element of the reply set "served".
func portOf(e Element) Element {
	return Element{Key: e.Key[max(0, len(e.Key)-ruleset.PortKeySize):]}
}

func portsOf(list []Element) (ports []Element) {
	for _, e := range list {
		if e != nft.Catchall {
			ports = append(ports, portOf(e))
		}
	}
	nft.SortElements(ports)
	return slices.Compact(ports)
}
