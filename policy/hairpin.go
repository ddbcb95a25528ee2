package policy

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// DeniedToItself returns the ports on which a workload's ingress rules deny its own connections
// through a Service or host port. [Set.Entries] cannot express them, because inside the workload's
// namespace such traffic appears to come from the node.
func (s *Set) DeniedToItself(v *identity.View, w *identity.Workload) []Entry {
	if w == nil || w.HostNetwork {
		return nil
	}
	if len(s.cluster(AdminTier, w, Ingress))+len(s.cluster(BaselineTier, w, Ingress)) == 0 {
		return nil
	}
	l := s.orderedRules(w, Ingress)
	var out []Entry
	check := func(a netip.Addr, protocol identity.Protocol, port uint16) {
		self := identity.Peer{Kind: identity.Pod, Addr: a, Workload: w}
		q := &query{view: v, dir: Ingress, subject: w, other: self, protocol: protocol, port: port, service: true}
		f := l.decideSelf(q, byAddress)
		e := Entry{Peer: identity.Single(a), Protocol: protocol, Port: port, EndPort: port}
		if !f.allow && !slices.Contains(out, e) {
			out = append(out, e)
		}
	}
	for _, a := range w.Addrs {
		for _, p := range w.HostPorts {
			check(a, p.Protocol, p.Target)
		}
		v.Fronts(identity.Single(a), func(key identity.VIPKey) {
			for _, b := range v.Backends(key) {
				if b.Workload == w && a.Is4() == key.Addr.Is4() {
					check(a, key.Protocol, b.Port)
				}
			}
		})
	}
	slices.SortFunc(out, compareEntries)
	return out
}

// hairpin recognizes a workload's connection to itself through a Service, which arrives from one of the fixed addresses
// in [identity.HairpinSources]. It returns the query with the workload as its client in that case, and q otherwise.
func (q *query) hairpin() *query {
	for _, key := range q.view.HairpinPorts(q.subject, q.other.Addr) {
		if key.Protocol == q.protocol && key.Port == q.port {
			self := *q
			self.other = identity.Peer{Kind: identity.Pod, Addr: key.Addr, Workload: q.subject}
			self.service = true
			return &self
		}
	}
	return q
}

// hairpins adds the ingress matches for the fixed hairpin sources.
func (b *builder) hairpins(l *orderedRules) {
	for _, source := range identity.HairpinSources() {
		if b.only.IsValid() && b.only != source {
			continue
		}
		for _, key := range b.view.HairpinPorts(b.subject, source) {
			client := identity.Peer{Addr: source}
			q := &query{view: b.view, dir: Ingress, subject: b.subject, other: client, protocol: key.Protocol, port: key.Port}
			b.override(q.vipKey(), rankDecided, l.decide(q.hairpin(), byAddress).decided())
		}
	}
}
