package permit

import (
	"errors"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Withdraw removes the rules that [Writer.Allow] has written for calls that cannot be denied yet. Those would keep the
// calls open once their ends are isolated or narrowed.
func (w *Writer) Withdraw(calls ...Call) error {
	return w.each(calls, func(_ Call, sides []*side) error {
		for _, s := range sides {
			s.stopping = true
			if err := w.withdraw(s, w.withAccepted(s, w.matchesOnly), w.matchesOnly); err != nil {
				return err
			}
		}
		return nil
	})
}

var errNotDormant = errors.New("the rule decides its call, or cannot be edited")

// WithdrawDormant is like [Writer.Withdraw], but changes no verdict: it edits only the ends that are open, or have a wider
// rule. It reports whether it removed a rule. A policy that loses its last rule stays if keep returns true.
func (w *Writer) WithdrawDormant(c Call, keep func(policy.Key) bool) (removed bool) {
	sides := c.sides()
	for _, call := range w.agentCalls(c, policy.Ingress) {
		sides = append(sides, call.sides()...)
	}
	for _, s := range sides {
		s.stopping = true
		if w.prepare(s) == nil && w.atomically(func() error { return w.withdrawDormant(s, keep) }) == nil {
			removed = true
		}
	}
	return removed
}

func (w *Writer) withdrawDormant(s *side, keep func(policy.Key) bool) error {
	from := w.withAccepted(s, w.isPermanentRuleOf)
	if len(from) == 0 {
		return errNotDormant
	}
	if err := w.withdraw(s, from, w.isPermanentRuleOf); err != nil {
		return err
	}
	if _, denying := w.matchedRules(s, w.setOf(s)); len(denying) > 0 || len(w.withAccepted(s, w.isPermanentRuleOf)) == len(from) {
		return errNotDormant
	}

	for _, p := range from {
		if w.find(p.Key()) != nil || !keep(p.Key()) {
			continue
		}
		empty := *p
		policytext.SetRules(&empty, s.direction, nil)
		reasons.Of(p).Annotate(&empty)
		next, err := w.withPolicy(empty)
		if err != nil {
			return err
		}
		w.draft = next
	}
	return nil
}

// isPermanentRuleOf reports whether a rule matches all of a side and nothing else, and does not expire. Narrower and temporary
// rules are decisions of their own.
func (w *Writer) isPermanentRuleOf(s *side, p *policy.Policy, rule policy.Rule) bool {
	if !rule.Expires.IsZero() || !w.matchesOnly(s, p, rule) {
		return false
	}
	alone, _ := onlyAllowing(*p, s.direction, rule) // matchesOnly has built it
	_, denying := w.matchedRules(s, alone)
	return len(denying) == 0
}

// withdraw takes the selected permissions for a side out of some policies.
func (w *Writer) withdraw(s *side, from []*policy.Policy, selects ruleFilter) error {
	resolved := w.resolves(s)
	for _, p := range from {
		w.removeSelected(s, p, policy.ActionAllow, selects)
	}
	if resolved {
		return w.keepLookup(s)
	}
	return nil
}

// withAccepted returns the policies that have a selected rule for a side because a user allowed that.
func (w *Writer) withAccepted(s *side, selects ruleFilter) (out []*policy.Policy) {
	for _, p := range w.about(s) {
		table := reasons.Of(p)
		if slices.ContainsFunc(policytext.Parts(p.Rules(s.direction)...), func(part policy.Rule) bool {
			x := reasons.Split(s.direction, part)[0]
			return table.Permission(s.direction, x.Peer, x.Port).Basis == api.BasisAccepted && selects(s, p, part)
		}) {
			out = append(out, p)
		}
	}
	return out
}
