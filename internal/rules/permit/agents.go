package permit

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// agentCalls returns one end of the calls that agents make for a call of the API server; see [directory.APIServerAgents].
func (w *Writer) agentCalls(c Call, d policy.Direction) (out []Call) {
	if !c.Client.Peer.APIServer || (c.Only != nil && !slices.Contains(c.Only, d)) {
		return nil
	}
	for _, agent := range directory.APIServerAgents(w.View) {
		call := c
		call.Client = End{Workload: agent, display: directory.ServiceName(agent)}
		call.Only = []policy.Direction{d}
		if d == policy.Egress { // the provider owns the agents, so they get a rule only if a policy denies the call
			call.Ahead, call.Own, call.Explicit = false, false, false
		}
		out = append(out, call)
	}
	return out
}

// withAgents returns calls, each followed by the ingress from the agents that may make it instead.
func (w *Writer) withAgents(calls ...Call) (out []Call) {
	for _, c := range calls {
		out = append(out, c)
		for _, call := range w.agentCalls(c, policy.Ingress) {
			w.notef("the API server can call through %s, so the same applies to %s", call.Client.Display(), call)
			out = append(out, call)
		}
	}
	return out
}
