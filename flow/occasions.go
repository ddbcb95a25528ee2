package flow

import (
	"slices"
	"time"
)

// useInterval is the length of an interval in which all connections count as a single use of an edge. Connections are
// grouped in this way because programs open several together, and because repeated connections are read from the kernel
// only every ten seconds.
const useInterval = 15 * time.Second

// Occasions lists the first few intervals in which an edge was used, in ascending order. Intervals
// are numbered from 1970. Like [Earliest], the list does not depend on the order of insertion.
type Occasions []int64

func (o *Occasions) note(at time.Time) {
	n := at.UnixNano() / int64(useInterval)
	if i, found := slices.BinarySearch(*o, n); !found && i <= maxRareUses {
		*o = slices.Insert(*o, i, n).first()
	}
}

// first sorts the list, removes duplicates and truncates it to its maximum length.
func (o Occasions) first() Occasions {
	slices.Sort(o)
	o = slices.Compact(o)
	return o[:min(len(o), maxRareUses+1)]
}
