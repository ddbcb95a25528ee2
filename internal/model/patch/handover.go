package patch

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// ruleOrder lists the results for a call, from the best to the worst.
var ruleOrder = []string{"", api.RuleExact, api.RuleWider, api.RuleNone}

// leave answers [api.PatchRequest.Handover].
func (b *Builder) leave(namespace string) {
	inScope := func(name string) bool { return namespace == "*" || name == namespace }
	h := b.Writer.NewHandover(b.remains)
	h.Leaving = true
	b.Patch.Stranded = b.handOver(h, func(s identity.Service) bool { return inScope(s.Namespace) })

	for _, p := range b.Writer.Set.Shadows() {
		if p.Kind == policy.KindNetworkPolicy && inScope(p.Namespace) && b.remains(p) {
			b.Obstaclef("%s is a shadow, which other engines enforce like any policy; delete it first", p.Key())
		}
	}
	if own := b.source.Namespace; own != "" && namespace != own {
		b.Obstaclef("your role can check only the namespace %s", own)
	}
}

// remains reports whether a policy is or will be an object of the cluster, and not stored by the nodes.
func (b *Builder) remains(p *policy.Policy) bool {
	stored, exists := b.source.State.Policies.ByRef[state.PolicyRefOf(p)]
	return !exists || stored.From == state.SourceKubernetes
}

// handOver keeps the learned calls of some services, and returns the ends that the NetworkPolicies did not allow.
func (b *Builder) handOver(h *permit.Handover, selects func(identity.Service) bool) (out []api.StrandedCall) {
	isGone := func(end flow.End) bool { return end.Kind == identity.Pod && b.source.Services.IsGone(end.Service) }
	var edges []*flow.Edge
	for i := range b.source.Edges {
		e := &b.source.Edges[i]
		concerned := selects(e.Client.Service) || selects(e.Server.Service)
		// A held call that policy allows is in use too. The writer skips those that policy denies.
		if concerned && (e.Allowed() || e.Passed() > 0 && !e.Refused()) && !isGone(e.Client) && !isGone(e.Server) {
			edges = append(edges, e)
		}
	}
	slices.SortFunc(edges, func(x, y *flow.Edge) int { return x.Key.Compare(y.Key) })

	for _, e := range edges {
		needsDecision := false
		worst := map[identity.Service]int{} // both ends may be of one service
		for _, d := range []policy.Direction{policy.Egress, policy.Ingress} {
			end := e.Client
			if d == policy.Ingress {
				end = e.Server
			}
			if end.Kind != identity.Pod || !selects(end.Service) {
				continue
			}

			for _, c := range connectionsOf(b.Writer.View, e, d) {
				worst[end.Service] = max(worst[end.Service], slices.Index(ruleOrder, h.Keep(c, d)))
				needsDecision = needsDecision || h.Leaving && b.passesByMode(c) && h.Denies(c, d)
			}
		}
		for _, s := range slices.Compact([]identity.Service{e.Client.Service, e.Server.Service}) {
			if worst[s] > 0 {
				out = append(out, api.StrandedCall{Connection: NameOf(e.Key), Service: s.String(), Rule: ruleOrder[worst[s]]})
			}
		}
		if needsDecision {
			b.Obstaclef("%s passes only because of a mode, which another engine lacks; allow or deny it first", e.Key)
		}
	}
	return out
}

// passesByMode reports whether policy denies a connection that is not blocked.
func (b *Builder) passesByMode(c policy.Connection) bool {
	s := b.source.State
	return s.Decide(c).Verdict == policy.Deny && s.Outcome(c) != policy.Deny
}

// connectionsOf returns the connections that represent an edge at one of its ends.
func connectionsOf(view *identity.View, e *flow.Edge, d policy.Direction) (out []policy.Connection) {
	seen := resolve.SeenEdge(view, e)
	if d == policy.Ingress && len(seen.Servers) > 0 && seen.Servers[0].Workload == nil { // the Service of a resolver
		seen.Servers, seen.Port = resolve.ServersOf(view, e), e.Port
	}
	for _, client := range seen.Clients {
		for _, server := range seen.Servers {
			out = append(out, policy.Connection{Client: client, Server: server, Protocol: seen.Protocol, Port: seen.Port, Names: seen.Names})
		}
	}
	return out
}
