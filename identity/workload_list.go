package identity

import (
	"slices"
	"strings"
	"sync/atomic"
)

// workloadList lists the workloads that have one key, sorted by ID.
type workloadList struct {
	listKey
	base    []*Workload
	pending *pendingChanges // changes not yet applied to base; may be nil
}

type listKey struct{ name, value string }

// pendingChanges holds changes that are applied to a long list only when it is read. Most pods of a cluster share a few
// labels that no selector uses, and applying changes eagerly would copy those lists whenever a pod changes.
type pendingChanges struct {
	changes []Change // sorted by ID
	merged  atomic.Pointer[[]*Workload]
}

// Only lists of at least longList workloads defer changes, and they defer at most maxPending. A
// list with pending changes is therefore never empty.
const (
	longList   = 512
	maxPending = 64
)

func (l workloadList) workloads() []*Workload {
	if l.pending == nil {
		return l.base
	}
	if l.pending.merged.Load() == nil {
		list := merge(l.base, l.pending.changes)
		l.pending.merged.CompareAndSwap(nil, &list)
	}
	return *l.pending.merged.Load()
}

// with returns the list with the given changes applied. They must be sorted by ID.
func (l workloadList) with(changes []Change) workloadList {
	switch {
	case l.pending == nil: // no earlier changes to carry over
	case l.pending.merged.Load() != nil: // a reader has already applied them
		l.base = l.workloads()
	default:
		changes = slices.Concat(changes, l.pending.changes)
		slices.SortStableFunc(changes, compareChanges)
		// Keep the new change of each workload, which the stable sort leaves first.
		changes = slices.CompactFunc(changes, func(a, b Change) bool { return a.id() == b.id() })
	}
	if len(l.base) < longList || len(changes) > maxPending {
		return workloadList{listKey: l.listKey, base: merge(l.base, changes)}
	}
	return workloadList{listKey: l.listKey, base: l.base, pending: &pendingChanges{changes: changes}}
}

// listChanges are the changes of each list, sorted by ID.
type listChanges map[listKey][]Change

// note records that a workload leaves a list (half.Before) or joins it (half.After). For a workload that stays in the
// list, call it with Before and then with After.
func (r listChanges) note(key listKey, half Change) {
	list := r[key]
	if n := len(list); n > 0 && list[n-1].id() == half.id() {
		list[n-1].After = half.After
		return
	}
	r[key] = append(list, half)
}

func (r listChanges) apply(lists tree[workloadList]) {
	for key, changes := range r {
		list, _ := items(lists).Get(workloadList{listKey: key})
		list.listKey = key
		list = list.with(changes)
		if len(list.base) == 0 {
			items(lists).Delete(list)
		} else {
			items(lists).ReplaceOrInsert(list)
		}
	}
}

// merge returns a copy of a list with the changes applied. Both are sorted by ID.
func merge(list []*Workload, changes []Change) []*Workload {
	if len(changes) == 0 {
		return list
	}
	out := make([]*Workload, 0, len(list)+len(changes))
	for _, c := range changes {
		at, found := slices.BinarySearchFunc(list, c.id(), compareID)
		out = append(out, list[:at]...)
		list = list[at:]
		if found {
			list = list[1:]
		}
		if c.After != nil {
			out = append(out, c.After)
		}
	}
	return append(out, list...)
}

func compareChanges(a, b Change) int { return strings.Compare(a.id(), b.id()) }
