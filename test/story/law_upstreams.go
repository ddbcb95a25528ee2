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
		if isListed && k.observed[x] && k.isKnownResolver(k.service(x.client)) {
			k.require(t, "upstream-has-rule", !c.Done && k.withoutRule[x], "only the built-in rule allows %v after protect", x)
		}
	}
}

// resolversStayWhole is the part of law 7 about what a DNS server needs only rarely: new names, and queries over TCP.
func (k *checker) resolversStayWhole(t *turn) {
	c := t.command
	if c == nil || c.verb != "protect" || k.partitioned {
		return
	}
	for _, x := range t.before.changed(t.after) {
		if x.port == lookup && c.has("--lookups") && k.isKnownResolver(k.service(x.client)) {
			k.require(t, "resolver-looks-up", t.after.verdicts[x].egress != no, "protect has restricted the resolver's lookup %v", x)
		}
	}

	after := k.passingOverTCP(t.after)
	for _, x := range sortedCalls(k.overTCP) {
		if c.has("--prune") && k.observed[x] && t.after.verdicts[x].passes == yes && (x.port == dnsPort || k.recognized) {
			k.require(t, "query-over-tcp", after[x], "%v passes, and no longer over TCP", x)
		}
	}
}

// passingOverTCP returns the queries of DNS servers that would pass over TCP.
func (w *world) passingOverTCP(m matrix) map[call]bool {
	out := map[call]bool{}
	for _, x := range filter(sortedCalls(m.verdicts), func(x call) bool { return x.isQuery() && x.port != lookup }) {
		if w.explainOver(w.service(x.client).host, x, "TCP").verdict().passes == yes {
			out[x] = true
		}
	}
	return out
}

// awaitRecursor repeats the queries to the recursor until Bulkhead has identified them. It reads packets only once it knows
// of their connection, and a real resolver keeps sending them.
func (p *player) awaitRecursor(t *turn) {
	queries := filter(sortedCalls(t.sent), func(x call) bool { return x.port == recursorPort && t.sent[x] })
	if len(queries) == 0 || p.recognized {
		return
	}
	p.recognized = poll(longWait, func() bool {
		p.send(queries, t.after)
		return slices.ContainsFunc(p.recorded(), func(e edge) bool { return e.Port == recursorPort && e.AppProtocol == "DNS" })
	})
}

// isKnownResolver reports whether Bulkhead has to know that a service is a DNS server.
func (p *player) isKnownResolver(s *service) bool {
	isQueried := slices.ContainsFunc(sortedCalls(p.observed), func(x call) bool { return x.server == s.id && x.port == recursorPort })
	return s.resolves && p.hasResolverClients() || s.recurses && p.recognized && isQueried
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
