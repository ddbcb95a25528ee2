package ruleset

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// A packet is looked up in one set after another, and each lookup sees the elements of that moment. If an entry moves to
// a set that comes earlier, the packet can therefore miss it twice: there before it arrives, and in its former set after
// it has left.

// AdditionsFirst splits a transaction that deletes intervals and adds elements to other sets, where the same entries may
// arrive. Otherwise rest is empty.
func AdditionsFirst(changes []nft.Change) (first, rest []nft.Change) {
	var shrinking []nft.Change // one for each set
	shrinks := func(c nft.Change) bool {
		return c.Set != nil && includes(shrinking, nft.DeleteElements, c.Table, c.Name)
	}
	for _, c := range changes {
		if c.Op == nft.DeleteElements && c.Set.Interval && !shrinks(c) {
			shrinking = append(shrinking, c)
		}
	}
	receives := func(c nft.Change) bool { return c.Op == nft.AddElements && !shrinks(c) }
	if len(shrinking) == 0 || !slices.ContainsFunc(changes, receives) {
		return changes, nil
	}

	for _, c := range changes {
		if shrinks(c) {
			rest = append(rest, c)
		} else {
			first = append(first, c)
		}
	}
	return first, rest
}

// NewIntervalsFirst splits a transaction that gives an existing table both new rules and a new interval set. The
// elements of that set would take effect slightly later than the rules; see [Phases]. Otherwise first is empty.
func NewIntervalsFirst(changes []nft.Change) (first, rest []nft.Change) {
	var created []nft.Change
	for _, c := range changes {
		addsIntervals := c.Op == nft.AddSet && c.Set.Interval
		rewritesTable := func(o nft.Change) bool { return o.Op == nft.FlushChain && o.Table.SameAs(c.Table) }
		if addsIntervals && slices.ContainsFunc(changes, rewritesTable) {
			created = append(created, c)
		}
	}
	if len(created) == 0 {
		return nil, changes
	}

	for _, c := range changes {
		if c.Set != nil && includes(created, nft.AddSet, c.Table, c.Name) {
			first = append(first, c)
		} else {
			rest = append(rest, c)
		}
	}
	return first, rest
}

// InFlight records what the packets in a workload's hooks may have missed of a change. A sender can be preempted in the
// output hook, so its packet can outlast any number of transactions. That is harmless as long as they all allow more, or
// all allow less. The guards are not preempted. The zero value is the start of a change.
type InFlight struct{ more, less bool }

// Next records a transaction, and reports whether the packets must leave the hooks before it is committed.
func (f *InFlight) Next(changes []nft.Change) (wait bool) {
	var more, less, rules bool
	var created *nft.Table // no packet has entered it
	for _, c := range changes {
		switch {
		case c.Table.Place != nft.InWorkload, c.Table == created:
		case c.Op == nft.CreateTable:
			created = c.Table
		case c.Op == nft.FlushChain:
			rules = true
		case !isPolicySet(c.Name):
		case c.Op == nft.FlushSet, tightens(c):
			less = true
		case c.Op == nft.AddElements, c.Op == nft.DeleteElements:
			more = true
		}
	}

	wait = (more && f.less) || (less && f.more)
	if wait {
		*f = InFlight{}
	}

	// New rules need not wait, because they apply only to later packets. The former rules may rely on any element.
	f.more = f.more || more || rules
	f.less = f.less || less || rules
	return wait
}
