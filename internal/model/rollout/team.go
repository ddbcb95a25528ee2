package rollout

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// teamDecision returns the command that keeps a call, for the first namespace that lacks its rule. That command then
// names the one for the other namespace, if any.
func (f *Facts) teamDecision(e api.HeldEdge, o *Options) Remedies {
	if e.Rule != "" || len(e.DeniedBy) == 0 {
		return Remedies{}
	}
	call := command.Call{Client: e.Client, Server: e.Server, Protocol: e.Protocol, Port: e.Port}
	own := slices.IndexFunc(e.DeniedBy, o.Selects)
	namespace, _ := Split(e.DeniedBy[max(own, 0)])
	allow := command.Allow(call).In(namespace)
	if own >= 0 {
		allow = allow.Out(o.Out)
	}
	return f.allowAsTeam(e.Edge, f.deciding(advice.Allow, allow, call))
}
