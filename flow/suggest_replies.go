package flow

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// hasTrackedReplies reports whether the firewall allows replies without a rule.
func (p ports) hasTrackedReplies() bool { return p.protocol.HasPorts() || p.protocol.IsICMP() }

// replyNeeds returns the needs that allow replies in protocols without ports, for traffic that was
// observed only in the opposite direction.
func (s *suggester) replyNeeds(svc identity.Service, dir policy.Direction, observed []need) (out []need) {
	opposite := policy.Egress
	if dir == policy.Egress {
		opposite = policy.Ingress
	}
	untracked := func(e *Edge) bool { return !ports{protocol: e.Protocol}.hasTrackedReplies() }
	if s.ObservedOnly || !slices.ContainsFunc(s.edgesOf(svc, opposite), untracked) {
		return nil
	}
	for _, n := range s.needs(svc, opposite) {
		for _, peer := range n.responders() {
			missing := slices.DeleteFunc(slices.Clone(n.ports), func(p ports) bool {
				return p.hasTrackedReplies() || slices.ContainsFunc(observed, func(o need) bool { return o.peer == peer && slices.Contains(o.ports, p) })
			})
			if len(missing) > 0 {
				out = append(out, need{peer: peer, selector: n.selector, vips: n.vips, ports: missing, edges: n.edges,
					reason: inferred("replies", "a protocol without ports needs a rule for its replies.")})
			}
		}
	}
	return out
}

// responders returns the peers that reply to the traffic of n. Outside hosts are limited to their
// observed addresses, because ingress rules have no DNS names and a reply must not open the whole
// internet.
func (n *need) responders() (out []End) {
	if n.peer.Kind != identity.World && n.peer != (End{}) {
		return []End{n.peer}
	}
	for _, p := range hostPrefixes(n.addrs) {
		if !p.Addr().IsMulticast() {
			out = append(out, End{Kind: identity.World, Addr: p.Addr()})
		}
	}
	return out
}
