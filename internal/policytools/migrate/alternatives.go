package migrate

import (
	"fmt"
	"slices"
)

// A selector is represented as a list of alternatives. It matches if any of these terms matches.

// constant returns alternatives that match everything (one empty term) or nothing (no term).
func constant(matches bool) []term {
	if matches {
		return []term{nil}
	}
	return nil
}

// both returns the alternatives of a conjunction.
func both(a, b []term) ([]term, error) {
	if len(a)*len(b) > maxAlternatives {
		return nil, errAlternatives
	}
	if requirements(a)*len(b)+requirements(b)*len(a) > maxRequirements {
		return nil, fmt.Errorf("expands to more than %d conditions; simplify it", maxRequirements)
	}
	var out []term
	for _, x := range a {
		for _, y := range b {
			out = append(out, slices.Concat(x, y))
		}
	}
	return out, nil
}

func requirements(terms []term) (n int) {
	for _, t := range terms {
		n += len(t)
	}
	return n
}

// either returns the alternatives of a disjunction. If both sides only list values of the same label, it merges them
// into one requirement.
func either(a, b []term) ([]term, error) {
	if isSingleIn(a) && isSingleIn(b) {
		left := a[0][0]
		right := b[0][0]
		if left.key == right.key {
			merged := requirement{key: left.key, op: opIn, values: slices.Concat(left.values, right.values)}
			return []term{{merged}}, nil
		}
	}
	if len(a)+len(b) > maxAlternatives {
		return nil, errAlternatives
	}
	return slices.Concat(a, b), nil
}

// isSingleIn reports whether the alternatives consist of one requirement, which lists the permitted values of a label.
func isSingleIn(terms []term) bool {
	if len(terms) != 1 || len(terms[0]) != 1 {
		return false
	}
	r := terms[0][0]
	return r.op == opIn && !r.not
}
