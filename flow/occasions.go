package flow

import (
	"slices"
	"time"
)

// occasion is the length of an interval that counts as one use. Programs open several connections at once, and repeats
// are read from the kernel every ten seconds.
const occasion = 15 * time.Second

// Occasions has the first few intervals in which an edge was used, numbered since 1970 and sorted. Like [Earliest], it
// does not depend on the order of insertion.
type Occasions []int64

func (o *Occasions) note(at time.Time) {
	n := at.UnixNano() / int64(occasion)
	if i, found := slices.BinarySearch(*o, n); !found && i <= fewTimes {
		*o = slices.Insert(*o, i, n).first()
	}
}

// first sorts the list and returns the part that is kept.
func (o Occasions) first() Occasions {
	slices.Sort(o)
	o = slices.Compact(o)
	return o[:min(len(o), fewTimes+1)]
}
