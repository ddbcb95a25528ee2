package observe

import (
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// decide evaluates policy once for all later stages.
func (ob *Observer) decide(c *Call) Ruling {
	state := ob.desired.Snapshot().At(c.view)
	return Ruling{State: state, Decision: evaluate(state, c)}
}

// evaluate decides a connection at both ends, and a frame that the guard dropped only at the reporting end.
func evaluate(state *desired.Snapshot, c *Call) (out policy.Decision) {
	switch r := &c.Record; {
	case r.Event != flow.Spoof && r.Event != flow.Raw:
		return state.Decide(c.Connection())
	case r.Direction == policy.Egress:
		out.Egress = state.DecideSide(c.Connection(), r.Direction)
	case r.Direction == policy.Ingress:
		out.Ingress = state.DecideSide(c.Connection(), r.Direction)
	}
	return out
}
