package observe

import (
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

const (
	// formerAlways is how long all former owners of addresses are stored: the kernel sets report peers for that long.
	formerAlways = 5 * time.Minute
	// formerOlder limits the stored former owners that are older than that.
	formerOlder = 1024
)

// formerStored describes the former owners of addresses in the store.
type formerStored struct {
	version   uint64 // see [identity.Index.FormerOwnersAfter]
	remaining int    // how many may be added before the list is rewritten
}

// next returns the change that brings the store up to date, and the state after it. New former owners are appended
// while f.remaining allows it. Otherwise the list is rewritten without its oldest entries.
func (f formerStored) next(index *identity.Index, now time.Time) (store.FormerOwnersChange, formerStored) {
	since := now.Add(-store.FormerKept)
	added, version := index.FormerOwnersAfter(f.version, since)
	if len(added) <= f.remaining {
		return store.FormerOwnersChange{Added: added, Now: now}, formerStored{version, f.remaining - len(added)}
	}
	all, version := index.FormerOwners(since)
	slices.SortStableFunc(all, func(a, b identity.FormerOwner) int { return a.Until.Compare(b.Until) })
	compareUntil := func(o identity.FormerOwner, t time.Time) int { return o.Until.Compare(t) }
	olderCount, _ := slices.BinarySearchFunc(all, now.Add(-formerAlways), compareUntil)
	all = all[max(olderCount-formerOlder, 0):]
	return store.FormerOwnersChange{Added: all, Now: now, Replace: true}, formerStored{version, max(len(all), formerOlder)}
}
