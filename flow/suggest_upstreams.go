package flow

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// upstream is the reason for a rule that the built-in rule for DNS makes redundant for now.
var upstream = remark("An upstream of this resolver. It stays allowed if the container's own resolvers change.")

// servesDNS reports whether others use a service as their resolver. Such a service forwards to the servers in its own
// configuration. The built-in rule allows those only while they happen to be the container's resolvers too, which
// usually ends when the host is pointed at the service.
func (s *suggester) servesDNS(svc identity.Service) bool {
	publishes := func(w *identity.Workload) bool {
		return slices.ContainsFunc(w.HostPorts, func(p identity.HostPort) bool { return p.Port == identity.DNSPort })
	}
	isQuery := func(e *Edge) bool { return slices.Contains(lookupPorts, portOf(e)) }
	return s.asResolver()[svc] != nil || slices.ContainsFunc(s.members[svc], publishes) || slices.ContainsFunc(s.in[svc], isQuery)
}

// upstreamEnds returns the servers that an edge to one of a service's own resolvers led to.
func (s *suggester) upstreamEnds(svc identity.Service, e *Edge) []End {
	if e.Server.Kind != identity.Resolver {
		return []End{e.Server}
	}
	addrs := addrsOf(e, policy.Egress)
	if len(addrs) == 0 { // earlier versions recorded none
		addrs = filter(s.resolversOf(svc), func(a netip.Addr) bool { return !a.IsLoopback() })
	}
	return hostEnds(addrs)
}
