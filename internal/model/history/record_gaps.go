package history

import (
	"cmp"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// MaxGaps is the number of gaps from which MergeGaps makes them coarser.
const MaxGaps = 2000

// CompareGaps orders gaps regardless of their times and counts.
func CompareGaps(a, b api.Gap) int {
	return cmp.Or(cmp.Compare(a.Workload, b.Workload), cmp.Compare(a.Node, b.Node), cmp.Compare(a.Reason, b.Reason),
		cmp.Compare(a.Affects, b.Affects), cmp.Compare(a.Service, b.Service))
}

// JoinGaps returns a with the period and the count of both.
func JoinGaps(a, b api.Gap) api.Gap {
	if b.Time.Before(a.Time) {
		a.Time = b.Time
	}
	a.Last = ordered.Later(a.Last, b.Last)
	a.Count += b.Count
	return a
}

// MergeGaps joins similar gaps that overlap, and sorts them by time. It never drops one: if there are too many, it
// widens them to their nodes and joins more distant ones. It reuses the list.
func MergeGaps(gaps []api.Gap) []api.Gap {
	gaps = joinWithin(gaps, 0)
	for distance := time.Minute; len(gaps) > MaxGaps && distance < 365*24*time.Hour; distance *= 4 {
		for i := range gaps {
			gaps[i].Workload, gaps[i].Service = "", ""
		}
		gaps = joinWithin(gaps, distance)
	}
	slices.SortStableFunc(gaps, func(a, b api.Gap) int { return a.Time.Compare(b.Time) })
	return gaps
}

func joinWithin(gaps []api.Gap, distance time.Duration) []api.Gap {
	slices.SortFunc(gaps, func(a, b api.Gap) int { return cmp.Or(CompareGaps(a, b), a.Time.Compare(b.Time)) })
	out := gaps[:0]
	for _, g := range gaps {
		if last := len(out) - 1; last >= 0 && CompareGaps(out[last], g) == 0 && g.Time.Sub(out[last].Last) <= distance {
			out[last] = JoinGaps(out[last], g)
		} else {
			out = append(out, g)
		}
	}
	return out
}
