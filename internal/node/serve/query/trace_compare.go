package query

import (
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// traceSteps converts the steps that a node observed.
func traceSteps(node string, traced firewall.Traced) []api.TraceStep {
	out := make([]api.TraceStep, len(traced.Steps))
	for i, s := range traced.Steps {
		out[i] = api.TraceStep{
			Place:    firewall.Stage(i).String(),
			Fate:     s.Fate.String(),
			Alert:    s.Alerted,
			Rejected: s.Rejected,
			Table:    s.Table,
			Chain:    s.Chain,
			Rule:     s.Rule,
			Comment:  s.Comment,
		}
		if s.Fate != firewall.NotHere {
			out[i].Node = node
		}
	}
	return out
}

// compareTrace adds to each step what the verdicts of both sides predict, and sets the outcome.
func compareTrace(out *api.Trace, droppedOnNode bool, egress, ingress policy.Verdict, d policy.Decision) {
	out.Agrees = true
	out.Outcome = api.FateNotReached
	dropped := droppedOnNode
	for i := range out.Steps {
		s := &out.Steps[i]
		if s.Fate == api.FateNotHere {
			continue
		}
		s.Expected, s.Policy = expected(firewall.Stage(i), egress, ingress, d)
		out.Agrees = out.Agrees && s.Expected == observed(s)
		out.Outcome = s.Fate
		dropped = dropped || s.Fate == api.FateDrop
	}
	if dropped {
		out.Outcome = api.FateDrop
	}
	sent := out.Steps[firewall.AtClientGuard]
	received := out.Steps[firewall.AtServerGuard]
	vanished := !dropped && sent.Fate == api.FatePass && received.Fate == api.FateNotReached
	if vanished && sent.Node != received.Node {
		out.Notes = append(out.Notes, fmt.Sprintf("the packet did not arrive at the server on node %s; "+
			"the network between the nodes dropped it or changed its source", received.Node))
	}
}

// observed converts the fate of a step to the terms that expected uses.
func observed(s *api.TraceStep) string {
	if s.Alert {
		return policy.Alert.String()
	}
	return s.Fate
}

// expected returns the predicted result of a stage and the deciding rule. The guards pass the same packets as the
// namespaces.
func expected(stage firewall.Stage, egress, ingress policy.Verdict, d policy.Decision) (fate, rule string) {
	verdict := egress
	side := d.Egress
	if stage == firewall.AtServer {
		verdict = ingress
		side = d.Ingress
	}
	switch {
	case stage != firewall.AtClient && egress == policy.Deny:
		return api.FateNotReached, ""
	case stage == firewall.AtClientGuard || stage == firewall.AtServerGuard:
		return api.FatePass, ""
	case verdict == policy.Deny:
		return api.FateDrop, decidingRule(side)
	case verdict == policy.Alert:
		return policy.Alert.String(), decidingRule(side)
	}
	return api.FatePass, decidingRule(side)
}
