package simulate

import (
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// evaluation is the result of a connection in one world.
type evaluation struct {
	policy.Decision                // the decision of policy, regardless of modes
	outcome         policy.Verdict // the verdict after modes are applied
}

func (w *World) evaluate(q policy.Connection) evaluation {
	d := w.Judge(q)
	if w.Outcome == nil {
		return evaluation{d, d.Verdict}
	}
	return evaluation{d, w.Outcome(d, q)}
}

// decider returns the direction, rule and reason of the side that decides a connection. If the packets are dropped, it
// is the side that drops them, taking modes into account.
func (w *World) decider(result *evaluation, q policy.Connection) (side policy.Direction, rule, reason string) {
	d := result.Decision
	if result.outcome == policy.Deny && w.Outcome != nil {
		egressOnly := d
		egressOnly.Ingress.Verdict = policy.Allow
		if w.Outcome(egressOnly, q) != policy.Deny {
			d.Egress.Verdict = policy.Allow // the client's mode lets the connection pass
		}
	}
	return decider(d)
}

// decider returns the direction, rule and reason of the side that denies. If both sides allow, it prefers a side with a
// matching rule.
func decider(d policy.Decision) (side policy.Direction, rule, reason string) {
	onlyEgressHasRule := d.Ingress.Verdict == policy.Allow && d.Ingress.Rule == "" && d.Egress.Rule != ""
	if d.Egress.Verdict != policy.Allow || onlyEgressHasRule {
		return policy.Egress, d.Egress.Rule, d.Egress.Reason
	}
	return policy.Ingress, d.Ingress.Rule, d.Ingress.Reason
}

// addRulesTo records the deciding and Pass rules of both sides.
func (e *evaluation) addRulesTo(rules map[string]bool) {
	for _, s := range []policy.SideDecision{e.Egress, e.Ingress} {
		if s.Rule != "" {
			rules[s.Rule] = true
		}
		for _, x := range s.Steps {
			if x.Rule != "" && x.Outcome == "pass" {
				rules[x.Rule] = true
			}
		}
	}
}

// Strictest returns the decision and outcome for the pair of an edge's workloads with the worst outcome. ok is false if
// an end has no known peer.
func (w *World) Strictest(e *Edge) (d policy.Decision, outcome policy.Verdict, ok bool) {
	for q := range e.pairs {
		result := w.evaluate(q)
		stricter := result.outcome < outcome || (result.outcome == outcome && result.Verdict < d.Verdict)
		if !ok || stricter {
			d = result.Decision
			outcome = result.outcome
			ok = true
		}
	}
	return d, outcome, ok
}
