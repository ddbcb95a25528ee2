package flow

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// hasTrackedReplies reports whether the firewall allows replies without a rule.
func (p ports) hasTrackedReplies() bool { return p.protocol.HasPorts() || p.protocol.IsICMP() }

func hasUntrackedReplies(e *Edge) bool { return !portOf(e).hasTrackedReplies() }

// replyNeeds returns the needs that allow replies in protocols without ports, for traffic that was
// observed only in the opposite direction. observed has the needs of direction dir.
func (s *suggester) replyNeeds(svc identity.Service, dir policy.Direction, observed []need) (out []need) {
	opposite := policy.Egress
	if dir == policy.Egress {
		opposite = policy.Ingress
	}
	if s.ObservedOnly || !slices.ContainsFunc(s.edgesOf(svc, opposite), hasUntrackedReplies) {
		return nil
	}
	for _, request := range s.needs(svc, opposite) {
		for _, peer := range request.responders() {
			missing := deniedReplies(request.ports, peer, observed)
			if len(missing) == 0 {
				continue
			}
			out = append(out, need{
				peer:     peer,
				selector: request.selector,
				vips:     request.vips,
				ports:    missing,
				edges:    request.edges,
				reason:   inferred("replies", "a protocol without ports needs a rule for its replies."),
			})
		}
	}
	return out
}

// deniedReplies returns the requested protocols whose replies neither the firewall nor an observed need allows for a peer.
func deniedReplies(requested []ports, peer End, observed []need) (denied []ports) {
	for _, p := range requested {
		allowsReply := func(n need) bool { return n.peer == peer && slices.Contains(n.ports, p) }
		if !p.hasTrackedReplies() && !slices.ContainsFunc(observed, allowsReply) {
			denied = append(denied, p)
		}
	}
	return denied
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
