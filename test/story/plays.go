package story

import (
	"slices"
	"strings"
)

// Some results depend on timing, such as whether a daemon reads its counters before or after a change. They also vary between
// the plays of one release. A difference is therefore between the releases only if no play of this release agrees with any
// play of the previous one.

// plays has the outcomes of one story in several plays of each release.
type plays struct {
	previous, current [][]outcome
	allowed           []*correction
}

// persisting returns those differences between the first plays of the releases that timing does not explain.
func (p plays) persisting(list []difference) []difference {
	for i, previous := range p.previous {
		for k, current := range p.current {
			if i > 0 || k > 0 {
				c := compare(previous, current, p.allowed)
				list = filter(list, func(d difference) bool { return !c.refutes(d, k == 0) })
			}
		}
	}
	return filter(list, func(d difference) bool { return !p.isNewInEachPlay(d) })
}

// refutes reports whether a comparison of other plays has reached the place of a difference, and does not have it. If it has
// the same play of this release, it has to object to the same value.
func (c comparison) refutes(d difference, isSamePlay bool) bool {
	recurs := func(again difference) bool {
		isSameValue := !isSamePlay || string(toJSON(again.got)) == string(toJSON(d.got))
		return d.isAtPlaceOf(again) && isSameValue
	}
	return c.covers(d) && !slices.ContainsFunc(c.unlisted, recurs)
}

// minUniquePlays is the number of plays that shows that a value is new in each one, and does not just have two variants.
const minUniquePlays = 3

// isNewInEachPlay reports whether a value is a word that no release repeats, such as the hash of a text with a time. Such words
// only have to keep their length.
func (p plays) isNewInEachPlay(d difference) bool {
	n := min(len(p.previous), len(p.current))
	if !d.isOfJSON() || n < minUniquePlays {
		return false
	}

	var words []string
	for i := range n {
		c := compare(p.previous[i], p.current[i], p.allowed)
		want, got := find(c.unlisted, d.isAtPlaceOf).texts()
		if want == "" || len(got) != len(want) || strings.ContainsAny(want+got, " \n") {
			return false
		}
		words = append(words, withoutVaryingParts(want), withoutVaryingParts(got))
	}
	slices.Sort(words)
	return len(slices.Compact(words)) == 2*n
}
