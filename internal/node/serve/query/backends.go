package query

import (
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/explain"
)

// explainBackends lists the backends of a Service address.
func explainBackends(x *api.Explanation, state *desired.Snapshot, view *identity.View, c policy.Connection) {
	if c.Destination(view).Path == identity.Direct {
		return
	}
	backends := state.At(view).DecideBackends(c)
	x.Notes = append(x.Notes, explain.BackendsNote(view, c, backends))
}

// traceBackend reports which backend of a Service a probe was sent to, and checks the node filter against policy.
func traceBackend(out *api.Trace, state *desired.Snapshot, view *identity.View, c policy.Connection, traced firewall.Traced) {
	if c.Destination(view).Path == identity.Direct {
		return
	}
	backends := state.At(view).DecideBackends(c)
	out.Notes = append(out.Notes, explain.BackendsNote(view, c, backends))
	if !traced.Backend.IsValid() {
		return
	}
	note := fmt.Sprintf("the node sent the packet to %s", explain.NameOf(view.Peer(traced.Backend)))
	if traced.BackendDenied {
		note += " and dropped it"
	}
	if i := slices.IndexFunc(backends, func(b policy.BackendDecision) bool { return b.Server.Addr == traced.Backend }); i >= 0 {
		b := backends[i]
		denied := b.Egress.Under(state.ModeOf(c.Client)) == policy.Deny
		out.Agrees = out.Agrees && denied == traced.BackendDenied
		switch {
		case b.Egress.Verdict != policy.Allow:
			note += ": " + b.Egress.Reason
		case b.Ingress.Verdict != policy.Allow:
			note += ", whose policy denies it: " + b.Ingress.Reason
		}
	}
	out.Notes = append(out.Notes, note)
}
