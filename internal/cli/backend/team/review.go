package team

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/patch"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// review lists the calls that no permanent rule allows, including those that pass during a trial or in mode alert. A team
// cannot record decisions, so a call leaves the list when it has its rules.
func (n *namespace) review() api.Review {
	out := api.Review{Held: []api.HeldEdge{}, Incomplete: n.gaps}
	permanent := n.permanentWorld()
	present := n.world(n.state)
	out.Upstreams = patch.UpstreamsWithoutRule(n.view, n.used(), permanent.Judge)

	for _, e := range n.used() {
		seen := resolve.SeenEdge(n.view, &e)
		d, _, known := permanent.Strictest(&seen)
		if !known || d.Verdict == policy.Allow || e.Refused() {
			continue
		}

		row := denialOf(&e, d)
		now, outcome, _ := present.Strictest(&seen)
		inTrial := now.Verdict == policy.Allow
		passedInTrial := e.Waiver == flow.ByTemporaryRule && e.Passed() > 0
		switch {
		case outcome == policy.Deny, inTrial && !passedInTrial && e.Denied() > 0:
			row.State = "denied"
			out.Denied = append(out.Denied, row)
		case inTrial && passedInTrial:
			row.State = "held"
			row.Waiver = string(flow.ByTemporaryRule)
			row.Reason = flow.ByTemporaryRule.Reason()
			out.Held = append(out.Held, row)
		default:
			row.State = "alerted"
			row.Waiver = string(e.Waiver)
			out.Alerted = append(out.Alerted, row)
		}
	}
	return out
}

// denialOf describes which ends deny an edge, and why.
func denialOf(e *flow.Edge, d policy.Decision) api.HeldEdge {
	row := api.HeldEdge{Edge: apirow.Edge(e)}
	add := func(end flow.End, side policy.SideDecision) {
		if side.Verdict == policy.Allow || end.Kind != identity.Pod {
			return
		}
		row.DeniedBy = slices.Compact(append(row.DeniedBy, end.String()))
		if row.Reason == "" || side.Rule != "" {
			row.Reason = side.Reason
			row.Rule = side.Rule
		}
	}
	add(e.Client, d.Egress)
	add(e.Server, d.Ingress)
	return row
}
