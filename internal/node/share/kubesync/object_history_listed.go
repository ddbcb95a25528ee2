package kubesync

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"maps"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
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

// editIDs identifies the edits of a change: its policies, and then its modes.
func editIDs(c api.ObjectChange) (ids []editID) {
	add := func(fields ...any) {
		h := fnv.New64a()
		fmt.Fprintln(h, fields...)
		ids = append(ids, editID(h.Sum64()))
	}
	for _, e := range c.Policies {
		add(e.Kind, e.Namespace, e.Name, e.Removed, e.Before)
	}
	for _, e := range c.Modes {
		add(e.Namespace, e.Service, e.Mode, e.Before)
	}
	return ids
}

// AgreeOnNumbers returns an object history with the numbers that any node has listed, and publishes those that are new.
// No earlier change gets the number of a current one, even if their edits are equal.
func (k *API) AgreeOnNumbers(h api.ObjectHistory) api.ObjectHistory {
	h.Changes = agreeOnNumbers(k.objectHistory.listed, h.Changes, h.Since, api.ObjectHistory{Since: math.MaxUint64})
	h.Earlier = agreeOnNumbers(k.objectHistory.listed, h.Earlier, 0, h)
	return h
}

// agreeOnNumbers takes and returns changes, newest first, whose numbers exceed since. It avoids the numbers of a later
// history, and publishes none that this may still need.
func agreeOnNumbers(table *ledger.Table[listedChange], changes []api.ObjectChange, since uint64, later api.ObjectHistory) []api.ObjectChange {
	if table == nil || len(changes) == 0 {
		return changes
	}
	listed := map[uint64]listedChange{}
	for key, c := range table.All() {
		if number, err := strconv.ParseUint(key, 10, 64); err == nil && number > since {
			listed[number] = c
		}
	}
	for _, c := range later.Changes {
		listed[c.Number] = listedChange{Edits: []editID{0}} // it is in use, and matches no edit
	}

	changes = renumber(changes, listed)
	for _, c := range changes[:min(len(changes), maxObjectChanges)] {
		known := listed[c.Number]
		added := slices.DeleteFunc(editIDs(c), func(id editID) bool { return slices.Contains(known.Edits, id) })
		if !c.Late && c.Number <= later.Since && len(added) > 0 {
			table.Add(strconv.FormatUint(c.Number, 10), listedChange{Time: cmp.Or(known.Time, c.Time), Edits: added})
		}
	}
	return changes
}

// listedNumbers returns the listed number of each edit of each change, or 0. Of equal edits, the closest in time gets it.
func listedNumbers(changes []api.ObjectChange, listed map[uint64]listedChange) [][]uint64 {
	type position struct{ change, edit int }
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
		distance := func(p position) time.Duration { return changes[p.change].Time.Sub(listed[number].Time).Abs() }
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

// renumber splits and joins changes as they were listed. It keeps their order, on which a rollback relies.
func renumber(changes []api.ObjectChange, listed map[uint64]listedChange) (out []api.ObjectChange) {
	var latest uint64
	for i, numbers := range slices.Backward(listedNumbers(changes, listed)) {
		c := changes[i]

		// Edits that were not listed continue the change. If this node has ended the listed change before them, it may
		// already have an edit of the same object, so they begin one with a free number.
		rest := slices.Max(append(numbers, 0))
		if rest <= latest {
			for rest = max(c.Number, latest+1); len(listed[rest].Edits) > 0; {
				rest++
			}
		}
		for j, number := range numbers {
			if number == 0 || number < latest {
				numbers[j] = rest
			}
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
