package observe

import (
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// withdrawReverted withdraws the acceptance of each denied call whose rule was removed, as by the revert of a commit.
// Otherwise "protect" would write the rule again. If the rule returns, that counts as accepting the call.
//
// A decision that belongs to a change is left to the undo of that change.
func (ob *Observer) withdrawReverted(previous *desired.Policies) {
	var accepted []flow.Edge
	for _, e := range ob.AllEdges().Edges() {
		if e.Decision.Accepted && e.Decision.Change == "" && e.Requested() {
			accepted = append(accepted, e)
		}
	}
	if len(accepted) == 0 {
		return
	}

	current := ob.desired.Snapshot().At(ob.index.View()).WithoutQuarantines()
	before := current.With(previous, current.Modes).Lasting()
	after := current.Lasting()
	for _, e := range accepted {
		was, known := decideEdge(before, &e)
		is, _ := decideEdge(after, &e)
		if known && (lostRule(was.Egress, is.Egress) || lostRule(was.Ingress, is.Ingress)) {
			// Every node computes the same time, and a later decision of a user wins.
			ob.Graph.Decide(e.Key, flow.Decision{Withdrawn: e.Decision.Modified().Add(time.Nanosecond)})
			ob.markDirty()
		}
	}
}

// lostRule reports whether a rule allowed one end of a call, which is now denied for lack of a rule.
func lostRule(was, is policy.SideDecision) bool {
	return was.Verdict == policy.Allow && was.Rule != "" && is.Verdict != policy.Allow && is.Rule == ""
}
