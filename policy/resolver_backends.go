package policy

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// The built-in rule for DNS also allows the pods behind a resolver's Service, because a socket load balancer sends queries
// directly there. A rule that denies the network "dns" therefore has to cover those pods too. It decides a query to such a
// pod as it decides the same query through the Service: it applies if it precedes the rule that allows the pod.

// resolverDenial returns the Deny rule for "dns" that overrides f, the result of the tiers for q, or nil.
func (l *orderedRules) resolverDenial(q *query, f found) *rule {
	if !f.allow || q.dir != Egress || q.other.Workload == nil {
		return nil
	}
	r := l.dnsDenial(q.protocol)
	if r == nil || !l.precedes(r, f.rule) || !behindResolver(q) {
		return nil
	}
	return r
}

// dnsDenial returns the Deny rule that decides DNS queries over a protocol, or nil.
func (l *orderedRules) dnsDenial(protocol identity.Protocol) *rule {
	switch protocol {
	case identity.TCP:
		return l.tcpDNSDenial
	case identity.UDP:
		return l.udpDNSDenial
	default:
		return nil
	}
}

// findDNSDenial returns the first rule for the DNS port of the network "dns" if it is a Deny rule, or else nil.
func (l *orderedRules) findDNSDenial(protocol identity.Protocol) *rule {
	lookup := query{dir: Egress, protocol: protocol, port: dnsPort}
	covers := func(r *rule) bool {
		return slices.ContainsFunc(r.peers, func(p peer) bool { return p.isDNS() }) && r.matchPorts(&lookup)
	}
	for _, tier := range [][]*rule{l.admin, l.spaces, l.baseline} {
		i := slices.IndexFunc(tier, covers)
		switch {
		case i < 0 || tier[i].action == ActionPass:
			continue
		case tier[i].action == ActionDeny:
			return tier[i]
		}
		return nil
	}
	return nil
}

// deniedResolverBackends adds the matches for the pods that a Deny rule for "dns" covers.
func (b *builder) deniedResolverBackends(l *orderedRules) {
	for _, protocol := range []identity.Protocol{identity.TCP, identity.UDP} {
		denial := l.dnsDenial(protocol)
		if denial == nil {
			continue
		}
		for _, backend := range resolverPorts(b.view, b.subject, protocol) {
			pod := b.view.PeerFor(b.subject, b.view.Peer(backend.addr))
			q := &query{view: b.view, dir: Egress, subject: b.subject, other: pod, protocol: protocol, port: backend.port}
			if f := l.decide(q, byAddress); f.rule == denial {
				b.override(q.vipKey(), rankDecided, f.decided())
			}
		}
	}
}
