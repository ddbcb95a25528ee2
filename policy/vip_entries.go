package policy

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// addServicePorts adds the matches for Service ports (see vip.go), which precede all rules.
func (b *builder) addServicePorts(matches *lookup) {
	for _, key := range b.relevantPorts() {
		if b.view.EmptyPort(key) == nil {
			b.port(matches, key)
		}
	}
	for e := range b.view.EmptyPorts() {
		b.emptyPort(matches, e)
	}
	for _, a := range b.view.PortHosts(b.subject) {
		b.nodePorts(matches, a)
	}
}

// port adds the match for a Service port with backends.
func (b *builder) port(matches *lookup, key identity.VIPKey) {
	to := b.view.Resolve(b.subject, identity.Peer{Addr: key.Addr}, key.Protocol, key.Port)
	if len(to.Backends) > 0 {
		b.addPort(key, to.Service, b.backends(matches, key, to, decided{}))
	}
}

// backends decides a port by its backends, or returns fallback if it has none. If only some
// backends are allowed, it records the others as denied.
func (b *builder) backends(matches *lookup, key identity.VIPKey, to identity.Destination, fallback decided) decided {
	list := targets(to)
	results := b.decideTargets(matches, key, to, list)
	best := fallback
	for i, x := range results {
		if i == 0 || x.outranks(best) {
			best = x
		}
	}
	if !best.allow {
		if x, ok := b.orderedRules.allowedStandIn(b.view, b.subject, b.view.EmptyPort(key)); ok {
			best = x.decided()
		}
	}
	for i, t := range list {
		if best.allow && !results[i].allow && t.addr.IsValid() {
			b.deniedBackends = append(b.deniedBackends, DeniedBackend{key, netip.AddrPortFrom(t.addr, t.Port)})
		}
	}
	return best
}

// emptyPort adds the match for a Service port without ready backends.
func (b *builder) emptyPort(matches *lookup, e *identity.EmptyPort) {
	key := e.Key
	hasUnready := len(b.view.Backends(key)) > 0
	if hasUnready && b.isRelevantPort(matches, key) {
		b.port(matches, key)
		return
	}
	if b.view.Owner(key.Addr) != nil {
		return // a workload owns the address, which hides the Service
	}
	if matches.decide(key.Addr, key.Protocol, key.Port, byAddress).allow {
		return // the rules already allow the Service's address
	}
	standIn, allowed := b.orderedRules.allowedStandIn(b.view, b.subject, e)
	if !allowed {
		return
	}
	if hasUnready {
		b.port(matches, key) // it also records the unready backends that are denied
	} else {
		b.addPort(key, b.view.ServiceAt(key), standIn.decided())
	}
}

func (b *builder) addPort(key identity.VIPKey, service string, x decided) {
	x.rule += " (service " + service + ")"
	b.override(key, rankVIP, x)
}

// override adds a match that precedes all rules.
func (b *builder) override(key identity.VIPKey, rank int32, x decided) {
	b.at = precedence{rank: rank, admin: true, rule: cmp.Or(x.rule, RuleOpen)}
	if !x.allow {
		b.at.action = ActionDeny
	}
	b.add(identity.Single(key.Addr), ports{protocol: key.Protocol, low: key.Port, high: key.Port}, byName)
}

// admit allows Service ports regardless of policy.
func (b *builder) admit(keys []identity.VIPKey) {
	b.at = precedence{rank: rankAdmitted, admin: true, rule: "open connections to allowed backends"}
	for _, key := range keys {
		b.add(identity.Single(key.Addr), ports{protocol: key.Protocol, low: key.Port, high: key.Port}, byName)
	}
}

// isRelevantPort reports whether [builder.relevantPorts] would list a Service port.
func (b *builder) isRelevantPort(matches *lookup, key identity.VIPKey) bool {
	hasMatch := func(a netip.Addr) bool {
		return slices.Contains(b.subject.Addrs, a) || len(matches.singles(a)) > 0 || matches.inBlock(a)
	}
	return hasMatch(key.Addr) || slices.ContainsFunc(b.view.Backends(key), func(x identity.Backend) bool {
		return slices.ContainsFunc(addrsInFamily(x.Workload, key.Addr), hasMatch)
	})
}

// relevantPorts returns the Service ports whose address or backends have a match. All other ports
// need no entry, because the default verdict applies to both their address and their backends.
func (b *builder) relevantPorts() []identity.VIPKey {
	seen := map[identity.VIPKey]bool{}
	var out []identity.VIPKey
	add := func(key identity.VIPKey) {
		if !seen[key] {
			seen[key] = true
			out = append(out, key)
		}
	}
	for _, a := range b.subject.Addrs { // the subject may be a backend
		b.view.Fronts(identity.Single(a), add)
	}
	last := netip.Prefix{}
	for i := range b.raw {
		if p := b.raw[i].peer; p != last {
			last = p
			b.view.Fronts(p, add)
		}
	}
	return out
}

// decideTargets decides the egress to each target of a port. It is like
// [orderedRules.backendResults], but uses the lookup instead of scanning the rules.
func (b *builder) decideTargets(matches *lookup, key identity.VIPKey, to identity.Destination, list []target) []decided {
	out := make([]decided, len(list))
	// The lookup cannot evaluate the subject itself or a target without an address. For a metadata resolver it holds
	// only the final result, not the individual matches.
	needsRuleScan := func(t target) bool {
		return !t.addr.IsValid() || slices.Contains(b.subject.Addrs, t.addr) || isMetadataResolver(b.view, b.subject, t.addr)
	}
	if slices.ContainsFunc(list, needsRuleScan) || isMetadataResolver(b.view, b.subject, key.Addr) {
		q := &query{view: b.view, dir: Egress, subject: b.subject, other: to.Peer, protocol: key.Protocol, port: key.Port}
		for i, x := range b.orderedRules.backendResults(q, to) {
			out[i] = x.decided()
		}
		return out
	}
	named := matches.decide(key.Addr, key.Protocol, key.Port, weakestOwnMatch(to))
	for i, t := range list {
		d := matches.decide(t.addr, key.Protocol, t.Port, byAddress)
		deniedByName := d.allow && named.byRule && !named.allow && named.place < d.place
		deniedByDefault := !d.allow && !d.byRule
		if deniedByName || (deniedByDefault && named.allow) {
			d = named
		}
		out[i] = d
	}
	return out
}

func (f found) decided() decided {
	if f.rule != nil {
		return decided{allow: f.allow, rule: f.rule.name, byRule: true}
	}
	return decided{allow: f.allow, rule: f.builtIn}
}
