package patch

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// withdrawRefused removes the dormant rules that some services have for refused edges. Such a rule only stands for an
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
		if !e.Refused() {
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

		for _, c := range b.spellings(e) {
			c.Only = ends
			if name := NameOf(e.Key); b.Writer.WithdrawDormant(c, keep) && !slices.Contains(b.Patch.Calls, name) {
				b.Patch.Calls = append(b.Patch.Calls, name)
			}
		}
	}
}

// spellings returns the calls by which a user may have allowed an edge: its recorded peers, or the whole world.
func (b *Builder) spellings(e *flow.Edge) []permit.Call {
	calls := callsOfEdge(b.source.State.View, e)
	if e.Client == (flow.End{}) || e.Server == (flow.End{}) {
		whole, _ := b.resolve(api.Call{Connection: NameOf(e.Key)}) // the service may be gone
		calls = append(calls, whole...)
	}
	return calls
}
