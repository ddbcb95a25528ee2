package ledger

import (
	"cmp"
	"math/rand/v2"
	"slices"
)

const (
	// maxIncrements limits the increments that a counter keeps apart.
	maxIncrements = 32
	// randomBits is the part of an increment's ID that separates concurrent ones.
	randomBits = 24
)

// Counter is a sum to which any number of nodes add, in constant space. It keeps the latest increments apart, so that none
// counts twice. An increment is lost if it arrives after maxIncrements later ones, so the total errs downwards.
type Counter struct {
	Base    uint64      `json:"base,omitempty"` // the sum of the increments up to the ID Horizon
	Horizon uint64      `json:"horizon,omitempty"`
	Recent  []increment `json:"recent,omitempty"` // sorted
}

type increment struct {
	ID uint64 `json:"id"`
	N  uint64 `json:"n"`
}

// Total returns the sum.
func (c Counter) Total() uint64 {
	total := c.Base
	for _, x := range c.Recent {
		total += x.N
	}
	return total
}

// Increment returns the counter that adds n when it is merged into c.
func (c Counter) Increment(n uint64) Counter {
	last := c.Horizon
	if len(c.Recent) > 0 {
		last = c.Recent[len(c.Recent)-1].ID
	}
	id := (last>>randomBits+1)<<randomBits | rand.Uint64N(1<<randomBits)
	return Counter{Recent: []increment{{ID: id, N: n}}}
}

// Merge returns the counter that has the increments of both.
func (c Counter) Merge(o Counter) Counter {
	recent := slices.Concat(c.Recent, o.Recent)
	if cmp.Or(cmp.Compare(c.Horizon, o.Horizon), cmp.Compare(c.Base, o.Base)) < 0 {
		c = o
	}
	recent = slices.DeleteFunc(recent, func(x increment) bool { return x.ID <= c.Horizon })
	slices.SortFunc(recent, func(a, b increment) int { return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.N, b.N)) })
	recent = slices.Compact(recent)

	for ; len(recent) > maxIncrements; recent = recent[1:] {
		c.Base += recent[0].N
		c.Horizon = recent[0].ID
	}
	c.Recent = recent
	return c
}
