package policy

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// On Google Cloud the resolver is also the metadata server. At egress, the DNS port of such an address is the network
// "dns", and its other ports are "metadata". A rule for "dns" that lists other ports still matches them, because
// earlier versions generated such rules.

// isMetadataResolver reports whether an address is both a resolver of the client and a metadata server.
func isMetadataResolver(v *identity.View, client *identity.Workload, a netip.Addr) bool {
	return v.IsMetadata(a) && v.IsResolverOf(client, a)
}

// hasOtherRole reports whether a "dns" or "metadata" peer must not match because the queried port belongs to the
// address's other role.
func (p *peer) hasOtherRole(q *query, r *rule) bool {
	if p.network == "" || q.dir != Egress || !isMetadataResolver(q.view, q.subject, q.other.Addr) {
		return false
	}
	if q.view.IsLookupBy(q.subject, q.vipKey()) {
		return p.network == NetworkMetadata
	}
	return p.network == NetworkDNS && len(r.ports) == 0
}

// resolvers adds the matches of the network "dns".
func (b *builder) resolvers(r *rule) {
	list := b.view.ResolversOf(b.subject)
	if b.dir == Egress && len(r.ports) == 0 {
		list = slices.DeleteFunc(slices.Clone(list), b.view.IsMetadata) // see metadataLookups
	}
	b.addresses(list, r)
}

// metadataLookups evaluates the DNS port of resolvers that are also metadata servers. A ruleMatch cannot express "all
// protocols except one port", so the result is added as an override that precedes the rules.
func (b *builder) metadataLookups(l *orderedRules) {
	for _, a := range b.view.ResolversOf(b.subject) {
		if !b.view.IsMetadata(a) {
			continue
		}
		for _, protocol := range []identity.Protocol{identity.TCP, identity.UDP} {
			q := &query{view: b.view, dir: Egress, subject: b.subject, other: b.view.Peer(a), protocol: protocol, port: dnsPort}
			b.override(q.vipKey(), rankDecided, l.decide(q, byAddress).decided())
		}
	}
}
