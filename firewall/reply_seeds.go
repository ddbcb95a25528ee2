package firewall

import (
	"errors"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// ownTable identifies the table in the workload's namespace.
func (ns *Namespace) ownTable() *Table {
	return ns.placed(&Ruleset{Tables: []*Table{{Place: InWorkload, Family: FamilyINet, Name: TableName}}}).Tables[0]
}

// copyRequests returns the changes that copy a reply set and its fallbacks from the namespace to a guard.
func (ns *Namespace) copyRequests(guard *Table, name string) ([]Change, error) {
	served, ports := guard.set(name), guard.set(portsPrefix+name)
	exact, err := ns.remembered(ns.ownTable(), served)
	if err != nil {
		return nil, err
	}
	var overflowed []Element
	for _, s := range []*Set{spillSet(served), localPortsSet(served)} {
		if _, err := ns.in.listElements(ns.ownTable(), s, "table "+TableName); err != nil && !errors.Is(err, unix.ENOENT) {
			return nil, err
		}
		overflowed = append(overflowed, s.elements...)
	}
	return []Change{
		{Op: AddElements, Table: guard, Name: served.Name, Set: served, Elements: exact},
		{Op: AddElements, Table: guard, Name: ports.Name, Set: ports, Elements: portsOf(overflowed)},
	}, nil
}

// covers reports whether policy still allows the request that an element of a reply set records.
func (r *rights) covers(s *Set, e Element) bool {
	if strings.HasPrefix(s.Name, "clients") {
		return r.egress.allow(s.readRight(e))
	}
	return r.allowReply(s.readRight(e))
}

// rebuilt replaces deletions from reply sets with changes that flush the sets and restore the allowed elements.
func (ns *Namespace) rebuilt(deletions []Change, r *rights) (out []Change, err error) {
	for _, c := range slices.CompactFunc(deletions, func(a, b Change) bool { return a.Set == b.Set }) {
		all, err := ns.remembered(c.Table, c.Set)
		if err != nil {
			return nil, err
		}
		all = slices.DeleteFunc(all, func(e Element) bool { return !r.covers(c.Set, e) })
		c.Op, c.Elements = AddElements, nil
		flush, datagrams, connections := c, c, c
		flush.Op, connections.timeout = FlushSet, replyAllowedTime
		for _, e := range all[:min(len(all), int(c.Set.Size))] {
			if p := c.Set.readRight(e).proto; p == identity.TCP || p == identity.SCTP {
				connections.Elements = append(connections.Elements, e)
			} else {
				datagrams.Elements = append(datagrams.Elements, e)
			}
		}
		out = append(out, flush, datagrams, connections)
	}
	return out, nil
}

// byPort turns additions to served into additions to its ports set, which cannot fill.
func byPort(seeds []Change) []Change {
	out := slices.Clone(seeds)
	for i := range out {
		c := &out[i]
		c.Name = portsPrefix + strings.TrimPrefix(c.Name, portsPrefix)
		c.Set, c.Elements = c.Table.set(c.Name), portsOf(c.Elements)
	}
	return out
}

// portKeySize is the length of protocol . port, with which the keys of served and its fallbacks end.
const portKeySize = 8

// portOf returns the element of a ports set that covers an element of served.
func portOf(e Element) Element { return Element{Key: e.Key[max(0, len(e.Key)-portKeySize):]} }

func portsOf(list []Element) (ports []Element) {
	for _, e := range list {
		if e != catchall {
			ports = append(ports, portOf(e))
		}
	}
	sortElements(ports)
	return slices.Compact(ports)
}
