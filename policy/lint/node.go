package lint

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// deniesNode reports a Deny rule for the workload's own node, which the built-in rule overrides.
func (l *linter) deniesNode(r *rule) {
	if r.dir != policy.Ingress || r.Action != policy.ActionDeny || (l.view != nil && l.view.NoNode) {
		return
	}
	isOwnNode := func(p policy.Peer) bool {
		return p.Network == policy.NetworkNode || (p.NodeSelector != nil && !p.Remote)
	}
	if slices.ContainsFunc(r.Peers, isOwnNode) {
		l.add(r.owner, r.path(), checkNodeDenied, "the rule has no effect on the workload's own node while allowNode is true").
			fix("allow the ports of health probes from network: node, then set allowNode: false in the daemon's configuration")
	}
}
