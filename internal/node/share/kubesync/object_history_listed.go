package kubesync

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/ledger"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// Each node decides by its own clock where a change ends and when a deletion happened, so nodes can number the same edits
// differently. A number that a client has seen must be valid on all of them. The first node that lists a change therefore
// publishes its number, and the others adopt it.

// sameEdit limits the time between the changes in which two nodes have recorded one edit.
const sameEdit = time.Minute

// listedChange has the edits that a client has seen under one number.
type listedChange struct {
	Time  time.Time `json:"time"`
	Edits []editID  `json:"edits"` // sorted
}

var listedRules = ledger.Rules[listedChange]{
	Merge: func(a, b listedChange) listedChange {
		return listedChange{Time: ordered.Later(a.Time, b.Time).UTC(), Edits: ordered.Union(a.Edits, b.Edits)}
	},
	Until: func(c listedChange) time.Time { return c.Time.Add(keepChanges) },
	Bytes: 1 << 20,
}

// editID is equal for equal edits.
type editID uint64

func idOf(fields ...any) editID {
	h := fnv.New64a()
	fmt.Fprintln(h, fields...)
	return editID(h.Sum64())
}

// editIDs identifies the edits of a change: its policies, and then its modes.
func editIDs(c api.ObjectChange) (ids []editID) {
	for _, e := range c.Policies {
		ids = append(ids, idOf(e.Kind, e.Namespace, e.Name, e.Removed, e.Before))
	}
	for _, e := range c.Modes {
		ids = append(ids, idOf(e.Namespace, e.Service, e.Mode, e.Before))
	}
	return ids
}

// objectsOf names what each edit of a change has edited, in the order of editIDs.
func objectsOf(c api.ObjectChange) (names []api.PolicyName) {
	for _, e := range c.Policies {
		names = append(names, e.PolicyName)
	}
	for _, e := range c.Modes {
		names = append(names, policyhistory.NameOfMode(e))
	}
	return names
}

// AgreeOnNumbers returns an object history with the numbers that any node has listed, and publishes those that are new.
// The numbers ascend from the earlier changes to the current ones, even if other nodes or releases have given the former.
func (k *API) AgreeOnNumbers(h api.ObjectHistory) api.ObjectHistory {
	h = agreeOnNumbers(k.objectHistory.listed, h)
	if len(h.Changes) > 0 {
		k.reserveNumbers(h.Changes[0].Number)
	}
	return h
}

func agreeOnNumbers(table *ledger.Table[listedChange], h api.ObjectHistory) api.ObjectHistory {
	listed := map[uint64]listedChange{}
	for key, c := range table.All() {
		if number, err := strconv.ParseUint(key, 10, 64); err == nil {
			listed[number] = c
		}
	}

	numbers, current := listedNumbers(h, listed), len(h.Changes)
	ids := map[uint64][]editID{}
	h.Earlier = renumber(h.Earlier, numbers[current:], listed, 0, ids)
	if len(h.Earlier) > 0 {
		h.Since = max(h.Since, h.Earlier[0].Number)
	}
	if current > 0 { // the list is never null
		h.Changes = renumber(h.Changes, numbers[:current], listed, h.Since, ids)
	}

	for _, c := range slices.Concat(h.Changes, h.Earlier[:min(len(h.Earlier), maxObjectChanges)]) {
		known := listed[c.Number]
		added := slices.DeleteFunc(ids[c.Number], func(id editID) bool { return slices.Contains(known.Edits, id) })
		if !c.Late && len(added) > 0 {
			table.Add(strconv.FormatUint(c.Number, 10), listedChange{Time: cmp.Or(known.Time, c.Time), Edits: added})
		}
	}
	return h
}

// listedNumbers returns the listed number of each edit of the current and then the earlier changes, or 0. Of equal edits,
// the closest in time gets it.
func listedNumbers(h api.ObjectHistory, listed map[uint64]listedChange) [][]uint64 {
	type position struct{ change, edit int }
	changes := slices.Concat(h.Changes, h.Earlier)
	numbers := make([][]uint64, len(changes))
	unmatched := map[editID][]position{}
	for i, c := range slices.Backward(changes) {
		for j, id := range editIDs(c) {
			numbers[i] = append(numbers[i], 0)
			if !c.Late { // its time is not that of the edit
				unmatched[id] = append(unmatched[id], position{i, j})
			}
		}
	}

	for _, number := range slices.Sorted(maps.Keys(listed)) {
		distance := func(p position) time.Duration {
			if p.change < len(h.Changes) && number <= h.Since { // it was listed for an equal edit that this daemon has not seen
				return sameEdit
			}
			return changes[p.change].Time.Sub(listed[number].Time).Abs()
		}
		for _, id := range listed[number].Edits {
			if len(unmatched[id]) == 0 {
				continue
			}
			closest := slices.MinFunc(unmatched[id], func(a, b position) int { return cmp.Compare(distance(a), distance(b)) })
			if distance(closest) < sameEdit {
				numbers[closest.change][closest.edit] = number
				unmatched[id] = slices.DeleteFunc(unmatched[id], func(p position) bool { return p == closest })
			}
		}
	}
	return numbers
}

// renumber splits and joins changes as they were listed, with numbers above since. It keeps their order, on which a rollback
// relies. edits is the result of listedNumbers. It adds the edits of each number to ids.
func renumber(
	changes []api.ObjectChange, edits [][]uint64, listed map[uint64]listedChange, since uint64, ids map[uint64][]editID,
) (out []api.ObjectChange) {
	latest := since
	for i, numbers := range slices.Backward(edits) {
		c := changes[i]

		// An edit cannot keep a listed number that breaks the order, or that already has an edit of its object. It gets another
		// ID with its new number, so that no node takes it for a further, equal edit.
		own, moved := editIDs(c), []editID{}
		var previous []api.PolicyName
		if len(out) > 0 {
			previous = objectsOf(out[len(out)-1])
		}
		for j, object := range objectsOf(c) {
			cannotJoin := numbers[j] == latest && (len(out) == 0 || slices.Contains(previous, object))
			if numbers[j] != 0 && (numbers[j] < latest || cannotJoin) {
				own[j], numbers[j] = idOf(own[j], numbers[j]), 0
				moved = append(moved, own[j])
			}
		}

		// Edits without a number continue the change. If this node has ended the listed change before them, it may
		// already have an edit of the same object, so they begin one with a free number.
		rest := slices.Max(append(numbers, 0))
		if rest <= latest {
			rest = freeNumber(c, moved, listed, latest)
		}
		for j := range numbers {
			numbers[j] = cmp.Or(numbers[j], rest)
			ids[numbers[j]] = append(ids[numbers[j]], own[j])
		}

		for _, number := range ordered.Union(numbers) {
			if number != latest {
				out = append(out, api.ObjectChange{Number: number, Time: c.Time, Late: c.Late})
				latest = number
			}
			addEdits(&out[len(out)-1], c, numbers)
		}
	}
	slices.Reverse(out)
	return out
}

// freeNumber returns a number above latest that is not listed, or that is listed for one of the moved edits of a change.
// A late change prefers a lower one than its own, because other nodes have listed its edits one by one, and the following
// numbers may be those of later changes.
func freeNumber(c api.ObjectChange, moved []editID, listed map[uint64]listedChange, latest uint64) uint64 {
	n := max(c.Number, latest+1)
	for c.Late && n > latest+1 && len(listed[n].Edits) > 0 {
		n--
	}
	for len(listed[n].Edits) > 0 && !slices.ContainsFunc(listed[n].Edits, func(id editID) bool { return slices.Contains(moved, id) }) {
		n++
	}
	return n
}

// addEdits adds to a change those edits of another that have its number.
func addEdits(to *api.ObjectChange, from api.ObjectChange, numbers []uint64) {
	to.Who = cmp.Or(to.Who, from.Who)
	for i, e := range from.Policies {
		if numbers[i] == to.Number {
			to.Policies = append(to.Policies, e)
		}
	}
	for i, e := range from.Modes {
		if numbers[len(from.Policies)+i] == to.Number {
			to.Modes = append(to.Modes, e)
		}
	}
}
