package firewall

import (
	"errors"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/flowlog"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// commitAll commits one list of changes after the other.
func (ns *Namespace) commitAll(steps ...[]Change) error {
	for _, step := range steps {
		if err := ns.commit(step); err != nil {
			return err
		}
	}
	return nil
}

// commitSeeded commits changes together with seeds, the initial elements of the reply sets, and then commits rest. If
// traffic has already filled those sets, the seeds are recorded by port only.
func (ns *Namespace) commitSeeded(changes, seeds, rest []Change) error {
	err := ns.commit(slices.Concat(changes, seeds))
	if errors.Is(err, unix.ENFILE) {
		err = ns.commit(slices.Concat(changes, byPort(seeds)))
	}
	if err != nil {
		return err
	}
	return ns.commit(rest)
}

// commit applies changes, in one transaction for each network namespace. Deletions from interval sets follow separately
// if they are large, or if other sets may receive their entries. New interval sets precede the rules that use them.
func (ns *Namespace) commit(changes []Change) error {
	intervals, changes := ruleset.NewIntervalsFirst(changes)
	first, rest := ruleset.AdditionsFirst(changes)
	for _, part := range [][]Change{intervals, first, rest} {
		for _, p := range []Place{AtNode, InWorkload} {
			if !slices.ContainsFunc(part, func(c Change) bool { return c.Table.Place == p }) {
				continue
			}
			if err := ns.commitAt(p, part); err != nil {
				return err
			}
		}
	}
	return nil
}

// commitAt commits the changes for one network namespace and mirrors them to the standby copies.
func (ns *Namespace) commitAt(p Place, changes []Change) error {
	send := func(changes []Change) error {
		rest, bulk := nft.SplitBulk(p, changes)
		b := ns.transaction(p, rest)
		defer b.Empty()
		committed := func() {}
		if p == InWorkload {
			committed = flowlog.SaveDenials(ns.reader, ns.socket(p), rest)
		}
		if err := ns.socket(p).Commit(b); err != nil {
			return err
		}
		committed()
		return ns.socket(p).CommitBulk(bulk)
	}
	if p == AtNode {
		return send(changes)
	}
	if ns.inFlight.Next(changes) {
		nft.AwaitPackets()
	}
	ns.drainRemovedFilter(changes)
	defer ns.drainQueue(changes)()
	if state := ns.standby.inherit(changes); len(state) > 0 {
		if err := send(slices.Concat(changes, state)); err == nil {
			return nil
		}
		// The changes are sent again without the inherited state.
	}
	if err := send(changes); err != nil {
		return err
	}
	ns.standby.mirror(changes)
	return nil
}

// transaction encodes the changes for one network namespace. The batch is reused, and the caller must empty it after
// the commit.
func (ns *Namespace) transaction(p Place, changes []Change) *nft.Batch {
	if ns.batches[p] == nil {
		ns.batches[p] = ns.features.batch()
	}
	elsewhere := func(c Change) bool { return c.Table.Place != p }
	if slices.ContainsFunc(changes, elsewhere) {
		changes = slices.DeleteFunc(slices.Clone(changes), elsewhere)
	}
	return ns.batches[p].Encode(ns.features.flags(p), changes...)
}
