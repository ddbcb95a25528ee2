package flow

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// anyVisitor stands for an outside host that was not seen. It is a documentation address (RFC 5737).
var anyVisitor = netip.MustParseAddr("203.0.113.254")

// assumeUnasked returns the choice for a caller that cannot show a question, or "". Clients before v0.5.0 expect that a
// port with visitors, or with too many hosts to list, stays open, and would enforce a list of earlier peers unseen. The
// choice never opens a port that the active policies close.
func (s *suggester) assumeUnasked(svc identity.Service, q *question) string {
	merged := func(e *Edge) bool { return peerEnd(e, q.dir) == End{} }
	unlisted := func(e *Edge) bool { return merged(e) || s.mayBeForwarded(e) }
	if !s.CannotAsk || !q.required || !slices.ContainsFunc(q.edges, unlisted) {
		return ""
	}

	own := identity.Peer{Kind: identity.Pod, Workload: s.view.StandIn(svc)}
	other := identity.Peer{Kind: identity.World, Addr: anyVisitor}
	c := policy.Connection{Client: other, Server: own, Protocol: q.port.protocol, Port: q.port.port}
	name := "outside"
	if q.dir == policy.Egress {
		c.Client = own
		c.Server = other
		name = publicChoice
	}
	if own.Workload == nil || (s.Active != nil && s.Active.EvaluateSide(s.view, c, q.dir).Verdict != policy.Allow) {
		return ""
	}
	return name
}
