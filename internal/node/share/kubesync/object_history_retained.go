package kubesync

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/ledger"
)

// Every node notes the changes of objects in the ledger, so that a new node can list and undo the earlier ones.

const (
	keepChanges = 35 * 24 * time.Hour
	// maxRetainedTexts limits the bytes of a change whose earlier texts are retained.
	maxRetainedTexts = 128 << 10
)

var retainedRules = ledger.Rules[api.ObjectChange]{
	Merge: func(a, b api.ObjectChange) api.ObjectChange {
		return slices.MinFunc([]api.ObjectChange{a, b}, mostCompleteFirst)
	},
	Until: func(c api.ObjectChange) time.Time { return c.Time.Add(keepChanges) },
	Bytes: maxObjectHistoryBytes,
}

func mostCompleteFirst(a, b api.ObjectChange) int {
	return cmp.Or(cmp.Compare(len(b.Policies)+len(b.Modes), len(a.Policies)+len(a.Modes)), a.Time.Compare(b.Time))
}

// keep notes the current state of a change, which has a size in bytes.
func (h *objectHistory) keep(c api.ObjectChange, size int) {
	if size > maxRetainedTexts {
		c.Policies = slices.Clone(c.Policies)
		for i, e := range c.Policies {
			if e.Before != "" {
				c.Policies[i].Before = policyhistory.OmittedText
			}
		}
	}
	h.retained.AddLocal(strconv.FormatUint(c.Number, 10), c)
}

// RetainedChanges returns the changes that any node has seen, including removed ones, newest first.
func (k *API) RetainedChanges() []api.ObjectChange {
	return withoutRepeats(slices.Collect(maps.Values(k.objectHistory.retained.All())))
}

// withoutRepeats sorts changes, and omits the edits that another one has. Nodes can differ by a second in the number of
// a deletion, and in where they end a change.
func withoutRepeats(all []api.ObjectChange) (out []api.ObjectChange) {
	slices.SortFunc(all, mostCompleteFirst)
	for _, c := range all {
		for _, other := range out {
			if other.Time.Sub(c.Time).Abs() < recentWrite {
				c.Policies, c.Modes = without(c.Policies, other.Policies), without(c.Modes, other.Modes)
			}
		}
		if len(c.Policies)+len(c.Modes) > 0 {
			out = append(out, c)
		}
	}
	slices.SortFunc(out, func(a, b api.ObjectChange) int { return cmp.Compare(b.Number, a.Number) })
	return out
}

func without[T comparable](list, omitted []T) []T {
	return slices.DeleteFunc(slices.Clone(list), func(v T) bool { return slices.Contains(omitted, v) })
}
