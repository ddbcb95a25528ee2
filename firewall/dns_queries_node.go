package firewall

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/queryfilter"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// nodeQueries is a workload's share of the node's filter for DNS queries.
type nodeQueries struct {
	filter  *queryfilter.Filter // that of the Guards; without those, the workload has one of its own
	hosts   []string            // the interfaces that may have an entry
	spec    Spec                // the latest that was written, without its sides
	current bool                // the kernel is known to have the entries of spec
}

// openNodeQueries finds the entries that a previous daemon left for the workload's interfaces.
func (ns *Namespace) openNodeQueries(cfg Config) (err error) {
	q := &ns.queries
	if cfg.Guards != nil {
		q.filter = cfg.Guards.queries
	} else if q.filter, err = queryfilter.Open(ns.nodeSock, ns.nodeSock.ForeignChanges); err != nil {
		return err
	}

	interfaces := cfg.Interfaces
	if cfg.Want != nil {
		interfaces = slices.Concat(interfaces, ruleset.SpecOf(cfg.Want).Interfaces)
	}
	for _, ifc := range interfaces {
		if !slices.Contains(q.hosts, ifc.Host) && q.filter.Has(ifc.Host) {
			q.hosts = append(q.hosts, ifc.Host)
		}
	}
	return nil
}

// applyNodeQueries writes the entries of a spec, removes the others, and returns the number of changes. Its error matches
// [queryfilter.ErrNotApplied].
func (ns *Namespace) applyNodeQueries(spec Spec) (changes int, err error) {
	q := &ns.queries
	if q.current && ruleset.SameQueryEntries(q.spec, spec) {
		return 0, nil
	}

	unused := slices.Clone(q.hosts)
	for _, e := range ruleset.QueryEntries(spec) {
		unused = slices.DeleteFunc(unused, func(host string) bool { return host == e.Host })
		if !slices.Contains(q.hosts, e.Host) {
			q.hosts = append(q.hosts, e.Host)
		}
		n, setErr := ns.setNodeQueries(e)
		changes += n
		err = errors.Join(err, setErr)
	}
	err = errors.Join(err, q.remove(unused))

	q.current = err == nil
	if !q.current {
		return changes, fmt.Errorf("%w: %w", queryfilter.ErrNotApplied, explain(err))
	}
	q.spec = Spec{Mode: spec.Mode, Interfaces: spec.Interfaces, ResolverBackends: spec.ResolverBackends, Queries: spec.Queries}
	return changes + len(unused), nil
}

func (ns *Namespace) setNodeQueries(e ruleset.QueryEntry) (int, error) {
	if e.Index == 0 {
		err := netns.EnterFile(ns.node, func() error {
			index, err := interfaceIndex(e.Host)
			e.Index = int(index)
			return err
		})
		if err != nil {
			return 0, fmt.Errorf("interface %s: %w", e.Host, err)
		}
	}
	features := ns.features // the table may outlast the Namespace
	return ns.queries.filter.Set(e, queryfilter.Kernel{TableFlags: features.flags(AtNode), NewBatch: features.batch})
}

// remove removes the entries of some interfaces.
func (q *nodeQueries) remove(hosts []string) (err error) {
	for _, host := range slices.Clone(hosts) {
		removeErr := q.filter.Remove(host)
		if err = errors.Join(err, removeErr); removeErr == nil {
			q.hosts = slices.DeleteFunc(q.hosts, func(h string) bool { return h == host })
		}
	}
	return err
}

// checkNodeQueries describes how the kernel differs from the entries that were written; see [Namespace.check].
func (ns *Namespace) checkNodeQueries(trust time.Duration) (repairs []string, err error) {
	q := &ns.queries
	if !q.current { // Apply has reported that
		return nil, nil
	}
	for _, host := range q.hosts {
		more, err := q.filter.Check(ns.nodeSock, host, trust)
		if err != nil {
			return nil, err
		}
		repairs = append(repairs, more...)
	}
	q.current = len(repairs) == 0
	return repairs, nil
}

// drain flushes the chains that send queries to a filter, before that is deleted. The kernel empties its maps at once,
// which would deny the queries that it is reading.
func (ns *Namespace) drain(flushes []Change) {
	if len(flushes) > 0 && ns.commit(flushes) == nil { // the filter is deleted in any case
		nft.AwaitPackets()
	}
}

// drainRemovedFilter drains the filter in the namespace, if changes delete it for good.
func (ns *Namespace) drainRemovedFilter(changes []Change) {
	var flushes []Change
	for _, c := range changes {
		switch {
		case c.Table.Place != InWorkload || !strings.HasSuffix(c.Table.Name, ruleset.QuerySuffix):
		case c.Op == CreateTable: // a replacement must leave no gap
			return
		case c.Op == DeleteTable:
			for _, chain := range c.Table.Chains {
				if chain.Hook != nil {
					flushes = append(flushes, Change{Op: FlushChain, Table: c.Table, Name: chain.Name, Chain: chain})
				}
			}
		}
	}
	ns.drain(flushes)
}

// drainFormerFilters drains the tables that v0.6.0 had beside each guard.
func (ns *Namespace) drainFormerFilters() {
	if ns.have == nil {
		return
	}
	var changes []Change
	for _, t := range ns.have.Tables {
		if t.Place == AtNode && strings.HasSuffix(t.Name, ruleset.QuerySuffix) {
			entry := &Chain{Name: ruleset.QueryEntryChain}
			changes = append(changes, Change{Op: FlushChain, Table: t, Name: entry.Name, Chain: entry})
		}
	}
	ns.drain(changes)
}
