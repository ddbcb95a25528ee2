package story

import "slices"

// builtInDNS is the rule that allows the resolvers of a container.
const builtInDNS = "built-in dns"

// upstreamsGetRules is the part of law 7 about the queries that a resolver forwards. Whatever isolates it, the rule for its
// upstream exists once protect is done, and protect itself never isolates it without one.
func (k *checker) upstreamsGetRules(t *turn) {
	c := t.command
	if c == nil || !c.plainProtect() || !c.writes() || c.has("--close") || k.partitioned {
		return
	}
	for _, x := range k.upstreamsWithoutRule(t.after) {
		isListed := slices.ContainsFunc(c.listed(), func(row listedService) bool { return k.includes(row.name(), "", x.client) })
		if isListed && k.observed[x] && k.hasResolverClients() {
			k.require(t, "upstream-has-rule", !c.Done && k.withoutRule[x], "only the built-in rule allows %v after protect", x)
		}
	}
}

// upstreamsWithoutRule returns the queries of resolvers that end when their containers get other resolvers.
func (w *world) upstreamsWithoutRule(m matrix) []call {
	return filter(sortedCalls(m.verdicts), func(x call) bool {
		return x.port == dnsPort && len(w.service(x.client).pods) > 0 && w.explain(x).Egress.Rule == builtInDNS
	})
}

// hasResolverClients reports whether a running service has the application's resolver as its own.
func (w *world) hasResolverClients() bool {
	resolver := find(w.running(), func(s *service) bool { return s.resolves })
	return resolver != nil && slices.ContainsFunc(w.running(), func(s *service) bool {
		own := w.newest(s.id).resolver
		return s != resolver && (own.String() == w.zone.family.dnsService || slices.Contains(w.newest(resolver.id).addrs, own))
	})
}
