package policyhistory

import (
	"fmt"
	"slices"
	"strconv"
	"time"
)

// Identity identifies a change on all nodes, even if they have given it different numbers. A review decision
// stores the ID of its change.
type Identity struct {
	ID   string
	Time time.Time
}

// Identity returns the identity of a generation of a daemon.
func (g *Generation) Identity() Identity {
	var content []string
	for _, c := range g.Changes {
		content = append(content, fmt.Sprint(c.Slot, c.Before.hash(), c.After.hash()))
	}
	if len(content) == 0 { // a change of decisions alone exists only on its own node
		content = []string{fmt.Sprint(g.Number, g.Time.UnixNano())}
	}
	slices.Sort(content)
	sum := HashOf(fmt.Sprint(content))
	return Identity{fmt.Sprintf("%x", sum[:8]), g.Time}
}

// Identify returns the identity of change n, which may be one of Kubernetes objects. It is zero if n is not known.
func (l Log) Identify(n uint64) Identity {
	switch {
	case n >= FirstEntry:
		return Identity{strconv.FormatUint(n, 10), time.UnixMilli(int64(n))}
	case n >= FirstObjectChange:
		return Identity{strconv.FormatUint(n, 10), time.Unix(int64(n), 0)}
	case n == 0:
		return Identity{}
	}
	g, err := l.find(n)
	if err != nil {
		return Identity{}
	}
	return g.Identity()
}
