package firewall

import (
	"errors"
	"slices"
)

// The kernel allocates a page for the notification of each new element if any namespace has a listener, and frees the
// pages only at the end of the transaction (nf_tables_setelem_notify in net/netfilter/nf_tables_api.c). A hash set also
// grows too late for a long transaction. Short transactions load a large set in about half the time.

// loadedAtOnce is the number of elements that one transaction adds to a large hash set of a new table.
const loadedAtOnce = 96

// commitInitial creates the first tables of a workload that has no connections. Their order does not matter, so both
// namespaces are written concurrently.
func (ns *Namespace) commitInitial(changes []Change) error {
	guards := ns.transaction(AtNode, changes)
	defer guards.Empty()
	done := make(chan error, 1)
	go func() { done <- ns.nodeSock.Commit(guards) }()
	err := ns.commitInside(initialSteps(changes))
	return errors.Join(err, <-done)
}

// commitInside commits each step as one transaction in the workload's namespace.
func (ns *Namespace) commitInside(steps [][]Change) error {
	for _, step := range steps {
		b := ns.transaction(InWorkload, step)
		err := ns.workloadSock.Commit(b)
		b.Empty()
		if err != nil {
			return err
		}
	}
	return nil
}

// initialSteps divides the changes that create tables in the workload's namespace into transactions. The last one has
// all chains, so no packet meets a set that is partly filled. Without large hash sets it is the only one.
func initialSteps(changes []Change) [][]Change {
	var declarations, rest []Change
	var fills [][]Change
	for _, c := range changes {
		switch {
		case c.Table.Place != InWorkload:
			continue
		case c.Op == CreateTable, c.Op == AddSet:
			declarations = append(declarations, c)
		case c.Op == AddElements && !c.Set.Interval && len(c.Elements) > loadedAtOnce:
			for _, elements := range loadChunks(c.Elements) {
				part := c
				part.Elements = elements
				fills = append(fills, []Change{part})
			}
		default:
			rest = append(rest, c)
		}
	}
	if len(fills) == 0 {
		return [][]Change{changes}
	}
	return slices.Concat([][]Change{declarations}, fills, [][]Change{rest})
}

// loadChunks divides the elements of a large hash set into transactions. The set begins to grow above 75 % of a power of two,
// which is a multiple of loadedAtOnce, and insertions are slow until it has grown (rht_grow_above_75 in linux/rhashtable.h).
// The first chunk has one more element, so that this happens at the end of a transaction.
func loadChunks(elements []Element) [][]Element {
	const first = loadedAtOnce + 1
	return slices.AppendSeq([][]Element{elements[:first]}, slices.Chunk(elements[first:], loadedAtOnce))
}

// isUnfinished reports whether a table in the kernel is the result of an interrupted commitInitial. Its sets may lack
// elements, so they must not be taken for the active policy.
func isUnfinished(got, want *Table) bool {
	if got == nil || got.Place != InWorkload || got.Foreign != "" {
		return false
	}
	return len(got.Sets) > 0 && len(got.Chains) == 0 && len(want.Chains) > 0
}
