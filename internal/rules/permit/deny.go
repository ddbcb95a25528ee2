package permit

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/bulkhead-firewall/bulkhead/internal/portset"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// ErrOpenEgress means that a call to a DNS name stops only once its client is isolated.
var ErrOpenEgress = errors.New("the call passes while no policy isolates the client's egress, because a Deny rule cannot have a DNS name")

// ErrWideRule means that a call to a DNS name stops only once a wider rule is narrowed.
var ErrWideRule = errors.New("allows more than this call, and a Deny rule cannot have a DNS name")

// Deny takes the permission for the calls away at both ends. It removes the parts of rules that allow nothing else. Where
// a wider rule remains, or no end is isolated, it adds a Deny rule in a separate policy. An answer goes with its rule.
func (w *Writer) Deny(calls ...Call) error {
	return w.each(calls, func(c Call, sides []*side) error {
		var obstacles []error
		for _, s := range sides {
			s.stopping = true
			resolved, answered := w.resolves(s), w.answeredRules(s)
			for _, p := range w.about(s) {
				w.remove(s, p, policy.ActionAllow)
			}
			if err := w.withdrawAnswers(s, answered); err != nil {
				return err
			}
			if resolved {
				if err := w.keepLookup(s); err != nil {
					return err
				}
			}
			if w.cannotResolve(s) {
				return nil // the client is the only side of a call to a name
			}

			allowing, _ := w.matchedRules(s, w.setOf(s))
			if len(slices.DeleteFunc(allowing, isDefault)) > 0 || w.mayAllowByName(s) {
				obstacles = append(obstacles, w.addDeny(s, "deny "+s.name()))
			}
		}

		if err := w.stop(sides, ""); err != nil {
			return err
		}
		if c.Pin {
			w.pin(sides)
		}
		for _, err := range obstacles {
			if err != nil {
				w.notef("only one end denies it: %v", err)
			}
		}
		return nil
	})
}

// Block is like [Writer.Deny], but edits no existing policy. If a call is not denied yet, it adds a Deny rule at one end,
// in a policy with the given name.
func (w *Writer) Block(name string, calls ...Call) error {
	return w.each(calls, func(_ Call, sides []*side) error { return w.stop(sides, name) })
}

// Passes reports whether both ends allow a port of a call after the edits so far.
func (w *Writer) Passes(c Call) bool {
	open := c.Ports()
	for _, s := range c.sides() {
		if len(open) == 0 || w.prepare(s) != nil {
			return false
		}
		var allowed portset.Set
		s.stopping = len(s.addrs) > 0 // a host is evaluated at its known addresses
		allowing, _ := w.matchedRules(s, w.setOf(s))
		for _, r := range allowing {
			allowed = allowed.Or(r.Ports)
		}
		open = open.And(allowed)
	}
	return len(open) > 0
}

// stop makes sure that one of the sides denies, preferably one that enforces. name may be empty.
func (w *Writer) stop(sides []*side, name string) (err error) {
	var enforcing, others []*side
	for _, s := range sides {
		s.stopping = true
		if w.Enforces == nil || w.Enforces(s.subject) {
			enforcing = append(enforcing, s)
		} else {
			others = append(others, s)
		}
	}

	candidates := enforcing
	if len(enforcing) == 0 && len(others) > 0 {
		candidates = others
		w.notef("no end is in mode enforce, so the call still passes; to enforce one: %s",
			command.Protect(w.nameOf(others[len(others)-1].subject)))
	}

	if slices.ContainsFunc(candidates, func(s *side) bool { return denied(w.matchedRules(s, w.setOf(s))) == nil }) {
		return nil
	}
	for _, s := range candidates {
		if err = w.addDeny(s, cmp.Or(name, "deny "+s.name())); err == nil {
			break
		}
	}
	return err
}

// addDeny adds a Deny rule with the priority of the first policy that allows the side. At equal priority, Deny wins.
func (w *Writer) addDeny(s *side, name string) error {
	allowing, _ := w.matchedRules(s, w.setOf(s))
	if s.other.Peer.DNSName != "" {
		if i := slices.IndexFunc(allowing, func(r matchedRule) bool { return !isDefault(r) }); i >= 0 {
			return s.orDenyAddress(fmt.Errorf("%s %w; narrow that rule", describe(allowing[i]), ErrWideRule))
		}
		return command.Errorf("%w; to isolate it: %s", ErrOpenEgress, command.Protect(w.nameOf(s.subject)))
	}

	var priority int32 // 0 is the default, which is the last priority
	for _, r := range allowing {
		p := r.Policy
		hasPriority := p != nil && p.Native() && p.Spec.Priority > 0
		if hasPriority && p.Spec.Priority < cmp.Or(priority, policy.MaxPriority) {
			priority = p.Spec.Priority
		}
	}
	err := w.adopt(s, w.withRule(w.separate(s, name, priority), s, policy.ActionDeny), denied)
	if errors.Is(err, ErrOpenNode) {
		words := w.universe.Words
		return command.Errorf("a %s may call its own %s %w; to write that: %s",
			words.Node(), words.Choose("workloads", "containers"), err, command.CloseNode(w.nameOf(s.subject)))
	}
	return err
}

// mayAllowByName reports whether a rule for a named port could allow a side whose server is stopped. The numbers of its
// ports are not remembered.
func (w *Writer) mayAllowByName(s *side) bool {
	server := s.subject
	if s.direction == policy.Egress {
		server = s.other.Workload
	}
	if server == nil || server.IsRunning() || len(server.Ports) > 0 {
		return false
	}

	_, denying := w.matchedRules(s, w.setOf(s))
	isNamed := func(p policy.Port) bool { return p.Port != nil && p.Port.Type == intstr.String }
	hasName := func(r policy.Rule) bool {
		return r.Action == policy.ActionAllow && slices.ContainsFunc(r.Ports, isNamed)
	}
	return slices.ContainsFunc(denying, isDefault) &&
		slices.ContainsFunc(w.about(s), func(p *policy.Policy) bool { return slices.ContainsFunc(p.Rules(s.direction), hasName) })
}

// denied returns an error unless the rulings deny a side.
func denied(allowing, denying []matchedRule) error {
	switch {
	case len(allowing)+len(denying) == 0:
		return errNoMatch
	case len(allowing) == 0:
		return nil
	case allowing[0].Rule == policy.BuiltInNode:
		return ErrOpenNode
	case isDefault(allowing[0]):
		return errors.New("a Deny rule would not match all of its connections")
	}
	return fmt.Errorf("%s allows it, and takes precedence over a namespace's Deny rules; edit that rule", describe(allowing[0]))
}
