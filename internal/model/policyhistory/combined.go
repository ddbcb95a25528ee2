package policyhistory

import (
	"maps"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A node that receives several changes at once applies them as one generation, with the number of the last. Until it has
// the single changes from another node, their numbers cannot mean there what they mean elsewhere.

// combines reports whether n is one of the numbers that a generation combines.
func (g *Generation) combines(n uint64) bool { return n <= g.Number && g.Number-n < g.Combines }

// CheckSeparate returns an error if change n is part of a combined generation. If only the state after n is needed, its last
// change is accepted.
func (l Log) CheckSeparate(n uint64, onlyState bool) error {
	g, err := l.Latest(func(g *Generation) bool { return g.combines(n) })
	if err != nil || g == nil || (onlyState && n == g.Number) {
		return err
	}
	first := g.Number - g.Combines + 1
	return api.Errorf(api.Conflict, "this node received changes %d to %d together, and cannot separate them yet; nothing was changed; "+
		"run this command on %s, or revert all of them: bulkhead policy rollback %d", first, g.Number, quote.Text(g.Who), first-1)
}

// Parts returns the replicated changes that a generation combines, from the policy history of another node, newest first. It
// returns nil unless they together have the effect of g.
func (g *Generation) Parts(other []Generation) (parts []Generation) {
	for _, x := range other {
		inOrder := len(parts) == 0 || x.Number < parts[len(parts)-1].Number
		if g.combines(x.Number) && inOrder && x.Combines == 0 && len(effectOf(x)) > 0 {
			parts = append(parts, x)
		}
	}
	if len(parts) == 0 || parts[0].Number != g.Number || !maps.Equal(effectOf(parts...), effectOf(*g)) {
		return nil
	}
	return parts
}

// effectOf returns the modes and the policies of the API that generations change, each with its value before and after all of
// them. The generations are sorted newest first.
func effectOf(list ...Generation) map[string][2]string {
	out := map[string][2]string{}
	add := func(subject, before, after string) {
		if later, known := out[subject]; known {
			after = later[1]
		}
		out[subject] = [2]string{before, after}
	}
	text := func(s *PolicyState) string {
		if s == nil || s.From != state.SourceAPI {
			return ""
		}
		return string(s.Text[:])
	}
	mode := func(m *policy.Mode) string {
		if m == nil {
			return ""
		}
		return m.String()
	}

	for _, g := range list {
		for _, c := range g.Changes {
			add("policy "+c.Slot, text(c.Before), text(c.After))
		}
		for _, c := range g.Modes {
			add("mode "+c.Service, mode(c.Before), mode(c.After))
		}
	}
	maps.DeleteFunc(out, func(_ string, values [2]string) bool { return values[0] == values[1] })
	return out
}
