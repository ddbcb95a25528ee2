package story

import (
	"cmp"
	"maps"
	"net/netip"
)

// observe returns the matrix, without sending a packet.
//
// Explaining a denied call takes the daemon milliseconds, and most steps are about one or two services. So a verdict of
// the old matrix is kept if nothing has changed at either end. If it has changed all the same, an audit finds that.
func (w *world) observe(old matrix) matrix {
	inputs := w.inputs()
	changed := func(end, direction string) bool {
		return inputs[side{end, direction}] != old.inputs[side{end, direction}]
	}
	resolver := find(w.services, func(s *service) bool { return s.resolves })

	kept := matrix{verdicts: map[call]verdict{}, modes: map[string]string{}, inputs: inputs}
	var stale []call
	for _, c := range w.calls() {
		v, known := old.verdicts[c]
		if !known || changed(c.client, "egress") || changed(c.server, "ingress") || isName(c.server) && resolver != nil && changed(resolver.id, "ingress") {
			stale = append(stale, c)
			continue
		}
		kept.verdicts[c] = v
		if isService(c.client) {
			kept.modes[c.client] = old.modes[c.client]
		}
	}
	return w.observeAgain(kept, stale)
}

// explanation is the output of "bulkhead explain".
type explanation struct {
	Verdict, Policy, Server string
	Egress, Ingress         struct {
		Mode, Verdict, Rule string
		Isolated            bool
	}
	Unconfirmed bool
	Notes       []string
}

func (x explanation) verdict() verdict {
	v := verdict{egress: answerOf(x.Egress.Verdict != "deny"), ingress: answerOf(x.Ingress.Verdict != "deny"), passes: answerOf(x.Verdict != "deny")}
	if x.Unconfirmed {
		v.passes = unknown
	}
	return v
}

// explain sends the request of "bulkhead explain", which costs a hundredth of running the command.
func (w *world) explain(c call) explanation {
	return w.explainOn(cmp.Or(w.service(c.client), w.service(c.server)).host, c) // the client's host knows its lookups
}

func (w *world) explainOn(h *host, c call) explanation { return w.explainOver(h, c, c.protocol()) }

func (w *world) explainOver(h *host, c call, protocol string) (x explanation) {
	must(h.request("/v1/explain", w.query(c, protocol), &x))
	return x
}

// query returns a call as the daemon's API takes it.
func (w *world) query(c call, protocol string) object {
	name := func(end string) string {
		if s := w.service(end); s != nil {
			return w.stored(s)
		}
		return end
	}
	return object{"client": name(c.client), "server": name(c.server), "protocol": protocol, "port": c.port}
}

// observeAgain returns a copy of a matrix in which some calls are up to date.
func (w *world) observeAgain(old matrix, calls []call) matrix {
	m := matrix{map[call]verdict{}, map[string]string{}, old.inputs}
	maps.Copy(m.verdicts, old.verdicts)
	maps.Copy(m.modes, old.modes)
	resolves := map[string]answer{}

	for _, c := range calls {
		x := w.explain(c)
		v := x.verdict()
		switch {
		case c.port == lookup:
			if _, known := resolves[c.client]; !known {
				resolves[c.client] = w.reachesResolver(w.service(c.client))
			}
			v.passes = both(v.passes, resolves[c.client])
		case c.byName():
			v = w.atRealAddress(c, x)
			v.egress = both(v.egress, m.verdicts[c.lookup()].egress) // the explanation for an address lacks the lookup
			v.passes = both(v.passes, m.verdicts[c.lookup()].passes)
		case isService(c.client):
			m.modes[c.client] = x.Egress.Mode
			if isService(c.server) && len(w.families()) > 1 && len(x.Notes) > 0 { // explain has to mention a difference
				v.split = v.passes.differs(w.inSecondFamily(c).passes)
			}
		}
		m.verdicts[c] = v
	}
	return m
}

// inSecondFamily returns the verdict of a call between the second addresses of two services.
func (w *world) inSecondFamily(c call) verdict {
	second := func(id string) string { return w.newest(id).addrs[1].String() }
	return w.explainOn(w.service(c.client).host, call{second(c.client), second(c.server), c.port}).verdict()
}

// reachesResolver reports whether the queries of a service's newest pod arrive.
func (w *world) reachesResolver(s *service) answer {
	p := s.pods[len(s.pods)-1]
	if p.resolver != s.pods[0].resolver { // explain answers for the strictest replica, which may not use this resolver
		return unknown
	}
	if p.resolver.String() != w.families()[0].router {
		resolver := find(w.running(), func(s *service) bool { return s.resolves })
		if resolver == nil || resolver == s {
			return unknown
		}
	}
	return w.explain(call{s.id, p.resolver.String(), dnsPort}).verdict().passes
}

// atRealAddress returns the verdict of a call to a name. Until the client has resolved it, the explanation is about an
// example address, and says so. The rules for the name then count together with those for the real address.
func (w *world) atRealAddress(c call, byName explanation) verdict {
	addr, canonical := w.zone.resolve(c.server)
	if byName.Server == addr.String() {
		return byName.verdict()
	}

	// Only the client's lookup shows that a name is an alias, to which the rules for its target apply.
	if canonical != c.server && byName.Egress.Rule == "" {
		if target := w.explain(call{c.client, canonical, c.port}); target.Egress.Rule != "" {
			byName = target
		}
	}

	byAddress := w.explain(call{c.client, addr.String(), c.port})
	name, address := byName.verdict(), byAddress.verdict()
	switch {
	case name == address:
		return name
	case name.egress == no && byName.Egress.Rule == "" && byAddress.Egress.Rule != "":
		return address
	case address.egress == no && byAddress.Egress.Rule == "" && byName.Egress.Rule != "" && !w.isFormerAddress(byName.Server):
		return name
	}
	return verdict{ingress: yes}
}

// isFormerAddress reports whether an explanation is about a former address of a name, for which rules may exist.
func (w *world) isFormerAddress(server string) bool {
	addr, err := netip.ParseAddr(server)
	return err == nil && netip.MustParsePrefix(w.zone.family.namedRange).Contains(addr)
}
