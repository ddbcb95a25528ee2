package flow

import (
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// namedAddr has the names of one address. Behind a CDN there are thousands, so it counts them by pattern, and a DNS
// response never has to visit them.
type namedAddr struct {
	pairs   []*nameSpan // in any order; see nameSpan.position
	matches []patternMatch
}

// patternMatch stands for the names of an address that match one pattern, or none if the pattern is empty.
type patternMatch struct {
	pattern string
	names   int
	until   time.Time // the latest expiry that any of them has had
}

// unmatched is the value of nameSpan.patterns for a name that matches no pattern.
var unmatched = []string{""}

// matchingLocked returns the distinct patterns that match a name. Callers must not modify the result.
func (n *Names) matchingLocked(name string) (out []string) {
	for i, pattern := range n.patterns {
		switch {
		case i > 0 && pattern == n.patterns[i-1], !policy.MatchesName(pattern, name):
		case out == nil:
			out = n.patterns[i : i+1 : i+1] // most names match one pattern, which needs no memory
		default:
			out = append(out, pattern)
		}
	}
	if out == nil {
		return unmatched
	}
	return out
}

// all returns the pairs of an address, which may be nil.
func (a *namedAddr) all() []*nameSpan {
	if a == nil {
		return nil
	}
	return a.pairs
}

// match returns nil if no name matches the pattern.
func (a *namedAddr) match(pattern string) *patternMatch {
	for i := range a.matches {
		if a.matches[i].pattern == pattern {
			return &a.matches[i]
		}
	}
	return nil
}

// search is like match, for a pattern that is not counted.
func (a *namedAddr) search(pattern string) *patternMatch {
	m := patternMatch{pattern: pattern}
	for _, p := range a.pairs {
		if policy.MatchesName(pattern, p.name) {
			m.names++
			m.until = ordered.Later(m.until, p.until)
		}
	}
	if m.names == 0 {
		return nil
	}
	return &m
}

func (a *namedAddr) add(p *nameSpan) {
	p.position = len(a.pairs)
	a.pairs = append(a.pairs, p)
	for _, pattern := range p.patterns {
		if a.match(pattern) == nil {
			a.matches = append(a.matches, patternMatch{pattern: pattern})
		}
		a.match(pattern).names++
	}
	a.extend(p, p.until)
}

func (a *namedAddr) remove(p *nameSpan) {
	last := len(a.pairs) - 1
	a.pairs[p.position] = a.pairs[last]
	a.pairs[p.position].position = p.position
	a.pairs = slices.Delete(a.pairs, last, last+1)
	for _, pattern := range p.patterns {
		a.match(pattern).names--
	}
	a.matches = slices.DeleteFunc(a.matches, func(m patternMatch) bool { return m.names == 0 })
}

// extend sets the expiry of a pair.
func (a *namedAddr) extend(p *nameSpan, until time.Time) {
	p.until = until
	for _, pattern := range p.patterns {
		m := a.match(pattern)
		m.until = ordered.Later(m.until, until)
	}
}

// needs reports whether the address would lose a permission, or its last label, with a pair.
func (a *namedAddr) needs(p *nameSpan) bool {
	return slices.ContainsFunc(p.patterns, func(pattern string) bool { return a.match(pattern).names == 1 })
}
