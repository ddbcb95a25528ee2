package policy

import (
	"slices"
	"time"
)

// At returns the set without the rules that have expired by time t, or s itself if there are none.
// The policies of expired rules still isolate.
func (s *Set) At(t time.Time) *Set {
	expired := func(r rule) bool { return !r.expires.IsZero() && !t.Before(r.expires) }
	changed := false
	list := make([]*compiled, 0, len(s.policies)+len(s.shadows))
	for _, c := range slices.Concat(s.policies, s.shadows) {
		if c.hasRule(expired) {
			changed = true
			c = c.deepCopy()
			for side := range c.directions {
				for _, r := range side.rules {
					if expired(r) {
						side.ended = append(side.ended, r)
					}
				}
				side.rules = slices.DeleteFunc(side.rules, expired)
			}
		}
		list = append(list, c)
	}
	if !changed {
		return s
	}
	return newSet(list)
}

// Expired reports whether [Set.At] has removed a rule because it had expired.
func (s *Set) Expired(p *Policy, d Direction, index int) bool {
	for _, c := range slices.Concat(s.policies, s.shadows) {
		if c.Policy == p {
			side := c.sideRules(d)
			return side != nil && slices.ContainsFunc(side.ended, func(r rule) bool { return r.index == index })
		}
	}
	return false
}

func (c *compiled) hasRule(condition func(rule) bool) bool {
	for side := range c.directions {
		if slices.ContainsFunc(side.rules, condition) {
			return true
		}
	}
	return false
}

// NextExpiry returns the earliest expiry of a rule after the given time, or false if there is none.
func (s *Set) NextExpiry(after time.Time) (time.Time, bool) {
	var next time.Time
	for _, c := range slices.Concat(s.policies, s.shadows) {
		for side := range c.directions {
			for _, r := range side.rules {
				if r.expires.After(after) && (next.IsZero() || r.expires.Before(next)) {
					next = r.expires
				}
			}
		}
	}
	return next, !next.IsZero()
}
