package rollout

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// teamDecision returns the command that keeps a call, for the first namespace that lacks its rule. That command then
// names the one for the other namespace, if any.
func teamDecision(e api.HeldEdge, o *Options) []string {
	if e.Rule != "" || len(e.DeniedBy) == 0 {
		return nil
	}
	allow := command.Allow(command.Call{Client: e.Client, Server: e.Server, Protocol: e.Protocol, Port: e.Port})
	own := slices.IndexFunc(e.DeniedBy, o.Selects)
	namespace, _ := Split(e.DeniedBy[max(own, 0)])
	if own >= 0 && o.Out != "" {
		return []string{allow.In(namespace).Out(o.Out).String()}
	}
	return []string{allow.In(namespace).String()}
}
