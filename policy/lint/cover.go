package lint

import (
	"cmp"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// intersects reports whether b admits at least one of r's peers on one of r's ports.
func (r *rule) intersects(b *rule) bool {
	return anyPortOverlaps(r.ports, b.ports) && slices.ContainsFunc(r.peers, b.admits)
}

// cover selects candidates that together match every peer and port of r. all is false if there is no such selection.
// It prefers a rule that covers r alone, and sorts candidates for that purpose.
func cover(r *rule, candidates []*rule) (used []*rule, all bool) {
	type cell struct{ peer, port int } // the indexes of one peer and one port of r
	slices.SortStableFunc(candidates, func(a, b *rule) int {
		return cmp.Or(ordered.CompareBool(r.coveredBy(b), r.coveredBy(a)), a.index-b.index)
	})
	uncovered := map[cell]bool{}
	for i := range r.peers {
		for j := range r.ports {
			uncovered[cell{i, j}] = true
		}
	}
	for _, b := range candidates {
		before := len(uncovered)
		for c := range uncovered {
			if b.admits(r.peers[c.peer]) && r.ports[c.port].within(b.ports) {
				delete(uncovered, c)
			}
		}
		if len(uncovered) < before {
			used = append(used, b)
		}
		if len(uncovered) == 0 {
			return used, true
		}
	}
	return nil, false
}
