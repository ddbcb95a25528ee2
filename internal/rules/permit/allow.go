package permit

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

var (
	errNoService = errors.New("neither end is a service with a network of its own, so no policy applies to it")
	errNoMatch   = errors.New("a rule for it would match no connection; name the service behind that address")
	errBlocked   = errors.New("it was blocked") // by an earlier Deny or Block
)

// Allow makes both ends allow the calls, or none of them. It isolates nothing. An end that allows a call already is
// edited only if the call is explicit and relies on a wider decision, or for [Call.Ahead] and [Call.Own].
func (w *Writer) Allow(calls ...Call) error {
	all := slices.Clip(calls)
	for _, c := range calls {
		all = append(all, w.agentCalls(c, policy.Egress)...)
	}
	return w.each(all, func(c Call, sides []*side) error {
		err := w.allowSides(c, sides)
		if errors.Is(err, errBlocked) {
			return w.withRemedy(c, err)
		}
		return err
	})
}

func (w *Writer) allowSides(c Call, sides []*side) error {
	for _, s := range sides {
		if err := w.allow(s, c); err != nil {
			return err
		}
	}
	return nil
}

// withRemedy adds to errBlocked the command that lifts the block, after trying it. Deleting the policy is no remedy: it
// may deny other calls too, and the other end may have one as well.
func (w *Writer) withRemedy(c Call, blocked error) error {
	permanent := c
	permanent.Explicit, permanent.Until = true, time.Time{}
	fork := w.Fork()

	switch err := fork.each([]Call{permanent}, fork.allowSides); {
	case errors.Is(err, errBlocked):
		return fmt.Errorf("%w, which denies more than this call or is defined elsewhere; edit that policy", err)
	case err != nil:
		return err
	case !c.Until.IsZero():
		return command.Errorf("%w, which a rule that expires cannot override; to unblock it permanently: %s",
			blocked, command.Allow(c.Named()))
	}
	return command.Errorf("%w; to unblock it: %s", blocked, command.Allow(c.Named()))
}

// each runs one intent for all calls.
func (w *Writer) each(calls []Call, intent func(Call, []*side) error) error {
	return w.atomically(func() error {
		for _, c := range w.withAgents(calls...) {
			sides := c.sides()
			if len(sides) == 0 && c.Only == nil {
				return errNoService
			}
			for _, s := range sides {
				if err := w.prepare(s); err != nil {
					return err
				}
			}
			if err := intent(c, sides); err != nil {
				return err
			}
		}
		return nil
	})
}

func (w *Writer) allow(s *side, c Call) error {
	explicit := c.Explicit
	if explicit && s.rule.Expires.IsZero() {
		for _, p := range w.about(s) {
			if policytext.IsSeparate(p) && !s.keepsBlock(p) {
				w.remove(s, p, policy.ActionDeny)
			}
		}
	}

	if explicit {
		w.unpin(s)
	}

	allowing, denying := w.matchedRules(s, w.setOf(s))
	rules := slices.DeleteFunc(slices.Clone(denying), isDefault)
	switch {
	case len(allowing)+len(denying) == 0:
		return errNoMatch
	case len(rules) > 0 && !explicit && !s.isRange():
		return deniedBy(rules[0])
	}

	isDenied := s.allowed(allowing, denying) != nil
	isDeniedOnceIsolated := c.Ahead && w.isOnlyOpen(s)
	wantsOwnRule := c.Own && w.lacksOwnRule(s)
	if isDenied || isDeniedOnceIsolated || wantsOwnRule {
		if err := w.addAllow(s, rules); err != nil {
			return err
		}
		_, denying = w.matchedRules(s, w.setOf(s))
	} else if reason := w.needsOwnRule(s, c); reason != "" {
		if err := w.addAllow(s, rules); err != nil {
			return err
		}
		w.notef("%s", reason)
	}

	for _, r := range rules {
		if slices.ContainsFunc(denying, func(o matchedRule) bool { return o.Rule == r.Rule }) {
			w.notef("%s still denies a part of %s", describe(r), s.other)
		} else {
			w.notef("the new rule takes precedence over %s", describe(r))
		}
	}
	return w.allowName(s, explicit)
}

// isOnlyOpen reports whether no policy isolates a side, and it has no rule of its own.
func (w *Writer) isOnlyOpen(s *side) bool {
	return !slices.ContainsFunc(w.about(s), func(p *policy.Policy) bool { return p.Isolates(s.direction) }) && w.lacksOwnRule(s)
}

func (w *Writer) lacksOwnRule(s *side) bool {
	var rules []policy.Rule
	for _, p := range w.about(s) {
		rules = append(rules, p.Rules(s.direction)...)
	}
	exact := policy.Rule{Action: policy.ActionAllow, Peers: w.peers(s), Ports: s.rule.Ports}
	return len(policytext.Minus([]policy.Rule{exact}, rules)) > 0
}

// needsOwnRule returns the reason why a side that is allowed already gets a rule, or "". The user's decision must outlast
// the wider rule that makes it redundant today.
func (w *Writer) needsOwnRule(s *side, c Call) string {
	if !c.Explicit {
		return ""
	}
	switch wider := w.reliesOn(s); {
	case s.rule.Expires.IsZero() && slices.Contains(wider, api.BasisAccepted):
		return "a wider decision allows it already; it gets a rule of its own, which stays if that one is undone"
	case c.Ahead && len(wider) > 0:
		return fmt.Sprintf("a wider rule allows it at the %s already; it gets a rule of its own, which stays if that one is narrowed", s)
	}
	return ""
}

// reliesOn returns the basis of each permanent Allow rule that matches a side and other connections, unless the side has a
// rule of its own. It leaves out the rules that a user wrote in cluster-wide policies, which no command edits.
func (w *Writer) reliesOn(s *side) (bases []string) {
	if !w.lacksOwnRule(s) {
		return nil
	}
	for _, p := range w.about(s) {
		table := reasons.Of(p)
		for _, part := range policytext.Parts(p.Rules(s.direction)...) {
			x := reasons.Split(s.direction, part)[0]
			basis := table.Permission(s.direction, x.Peer, x.Port).Basis
			mayGo := part.Action == policy.ActionAllow && part.Expires.IsZero() && (p.Namespace != "" || basis == api.BasisAccepted)
			if mayGo && w.matchesAny(s, p, part) && !w.matchesOnly(s, p, part) {
				bases = append(bases, basis)
			}
		}
	}
	return bases
}

// ReliesOnWiderRule reports whether an end of a call has no rule of its own, so that narrowing another may deny the call.
func (w *Writer) ReliesOnWiderRule(c Call) bool {
	return slices.ContainsFunc(c.sides(), func(s *side) bool { return w.prepare(s) == nil && len(w.reliesOn(s)) > 0 })
}

// addAllow adds a rule to the service's own policy if that has the intended effect, and otherwise to a separate one.
// denying are the Deny rules that match.
func (w *Writer) addAllow(s *side, denying []matchedRule) error {
	// An own policy stays free of rules that expire, and its priority must not get a rule past a Deny rule.
	if s.rule.Expires.IsZero() && (len(denying) == 0 || s.isRange()) {
		for _, p := range w.about(s) {
			isOwn := p.Isolates(s.direction) && w.mayEdit(p) && w.selectsOnly(p, s.subject)
			outranks := len(denying) > 0 && p.Spec.Priority != 0
			if isOwn && !outranks && w.adopt(s, w.withRule(*p, s, policy.ActionAllow), s.allowed) == nil {
				return nil
			}
		}
	}

	name := s.name()
	if w.Live && s.rule.Expires.IsZero() && !w.hasOwnPolicy(s) {
		name = s.subject.Service.Name + " allowed"
	}
	return w.adopt(s, w.withRule(w.separate(s, name, 0), s, policy.ActionAllow), s.allowed)
}

// hasOwnPolicy reports whether a policy for only its service isolates a side.
func (w *Writer) hasOwnPolicy(s *side) bool {
	return slices.ContainsFunc(w.about(s), func(p *policy.Policy) bool { return p.Isolates(s.direction) && w.selectsOnly(p, s.subject) })
}

// allowed returns an error unless the rulings allow a side. A Deny rule may keep a part of a range closed, as a blocklist
// does with the world.
func (s *side) allowed(allowing, denying []matchedRule) error {
	for _, r := range denying {
		if isDefault(r) {
			return fmt.Errorf("the %s would still deny it", s)
		}
		if !r.partial || len(allowing) == 0 {
			return deniedBy(r)
		}
	}
	return nil
}

// isRange reports whether the other end has many addresses.
func (s *side) isRange() bool {
	return s.other.Peer.Network == policy.NetworkWorld || s.other.Peer.External
}

// keepsBlock reports whether a policy is about other addresses than exactly the range of a side. Opening a port to the
// world must not admit the addresses that were denied one by one.
func (s *side) keepsBlock(p *policy.Policy) bool {
	isOther := func(peer policy.Peer) bool {
		return peer.IPBlock != nil && End{Peer: peer}.String() != s.other.String()
	}
	return s.isRange() && slices.ContainsFunc(p.Rules(s.direction), func(r policy.Rule) bool {
		return slices.ContainsFunc(r.Peers, isOther)
	})
}

func isDefault(r matchedRule) bool { return r.Rule == "" }

func deniedBy(r matchedRule) error {
	if policytext.IsSeparate(r.Policy) {
		return fmt.Errorf("%w by %s", errBlocked, r.Policy.Key())
	}
	return fmt.Errorf("%s denies it; edit that rule", describe(r))
}
