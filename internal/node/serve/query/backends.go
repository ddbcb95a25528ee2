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

	s, client := state.At(view), c.Client.Workload
	called := identity.VIPKey{Addr: c.Server.Addr, Protocol: c.Protocol, Port: c.Port}
	denied := slices.DeleteFunc(s.DeniedBackendsOf(client), func(d policy.DeniedBackend) bool { return d.Service != called })
	for _, text := range s.Unfiltered(client, denied) {
		x.Notes = append(x.Notes, explain.NameOf(c.Client)+": "+text)
	}
}

// backendWarnings describes the denied backends that the workloads of this node can reach.
func (q *Service) backendWarnings(s *desired.Snapshot) (out []api.Warning) {
	_, missing := q.Hub.Nodes()
	s = s.WithSilent(missing)
	for _, w := range q.Dataplane.Workloads() {
		client := s.View.Workload(w.ID())
		if client == nil {
			continue
		}
		for _, text := range s.Unfiltered(client, w.Active().Spec.Sides.Egress.DeniedBackends) {
			if warning := (api.Warning{Text: client.Service.String() + ": " + text}); !slices.Contains(out, warning) {
				out = append(out, warning)
			}
		}
	}
	return out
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
