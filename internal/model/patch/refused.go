package patch

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Retracted reports whether the last word on an edge is a review that has refused it after it was accepted. Unlike "deny",
// that leaves its rules behind. The rules for any other refused edge were written later, and outrank the refusal.
func Retracted(e *flow.Edge) bool {
	d := e.Decision
	allowedAgain := d.Unapplied != nil && d.Unapplied.Accepted
	return e.Refused() && d.Change == "" && d.Earlier != nil && d.Earlier.Accepted && !allowedAgain
}

// withdrawRefused removes the dormant rules that some services have for retracted edges. Such a rule only stands for an
// acceptance, and must not take effect after that was reversed.
func (b *Builder) withdrawRefused(services []string) {
	inFolder := b.request.Folder != nil
	if len(services) == 0 || (b.source.Signed && !inFolder) {
		return
	}
	// The tool that applies the files may never delete a policy that has left them.
	keep := func(key policy.Key) bool { return inFolder && b.source.State.Policies.Full.Find(key) != nil }

	for i := range b.source.Edges {
		e := &b.source.Edges[i]
		if !Retracted(e) {
			continue
		}
		var ends []policy.Direction
		if slices.Contains(services, e.Client.String()) {
			ends = append(ends, policy.Egress)
		}
		if slices.Contains(services, e.Server.String()) {
			ends = append(ends, policy.Ingress)
		}
		if len(ends) == 0 {
			continue
		}

		for _, c := range b.callsNaming(e) {
			c.Only = ends
			if name := NameOf(e.Key); b.Writer.WithdrawDormant(c, keep) && !slices.Contains(b.Patch.Calls, name) {
				b.Patch.Calls = append(b.Patch.Calls, name)
			}
		}
	}
}

// callsNaming returns the calls whose acceptance is recorded on an edge. A rule for one outside host accepts no edge of the
// whole world.
func (b *Builder) callsNaming(e *flow.Edge) []permit.Call {
	if e.Client != (flow.End{}) && e.Server != (flow.End{}) {
		return callsOfEdge(b.source.State.View, e)
	}
	calls, _ := b.resolve(api.Call{Connection: NameOf(e.Key)}) // the service may be gone
	return calls
}
