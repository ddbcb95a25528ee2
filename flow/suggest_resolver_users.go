package flow

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// lookupPorts are the ports of a resolver. A truncated response is requested again over TCP.
var lookupPorts = []ports{{identity.UDP, identity.DNSPort}, {identity.TCP, identity.DNSPort}}

// findResolvers finds the DNS servers and their upstreams.
func (s *suggester) findResolvers(edges []Edge) {
	s.asResolver = directory.Resolvers(s.view, Queried(edges))
	s.upstreams = map[*Edge][]End{}
	for _, u := range upstreamsOf(s.asResolver, s.view, edges) {
		s.upstreams[u.Edge] = append(s.upstreams[u.Edge], u.Server)
	}
}

// askResolver asks who may query a service that others have as their resolver, such as by "dns:" in a Compose file.
func (s *suggester) askResolver(svc identity.Service) (q question, isResolver bool) {
	resolver := s.asResolver[svc]
	if resolver == nil || s.resolverPorts(svc) != nil { // a resolver of all workloads is open anyway
		return question{}, false
	}
	var users serviceSet
	for _, w := range s.view.Workloads {
		if w.Service != svc && slices.ContainsFunc(w.Resolvers, func(a netip.Addr) bool { return slices.Contains(resolver.Addrs, a) }) {
			users = users.with(w.Service)
		}
	}

	dns := []ports{{identity.UDP, resolver.Port}, {identity.TCP, resolver.Port}}
	q = question{kind: "shared", port: dns[0], dir: policy.Ingress}
	q.edges = filter(s.in[svc], func(e *Edge) bool { return e.Client.Kind == identity.Pod && slices.Contains(dns, portOf(e)) })
	configured := choice{name: "configured", effect: "the services that have it as their resolver now"}
	var names []string
	for _, user := range slices.SortedFunc(maps.Keys(users), compareServices) {
		n := need{peer: End{Kind: identity.Pod, Service: user}, ports: dns}
		n.reason = inferred("declared", "its clients are configured to use it as their resolver.")
		configured.needs = append(configured.needs, n)
		names = append(names, s.display(user))
		if user.Namespace == svc.Namespace { // any pod can name any address, so other namespaces need the answer
			q.meanwhile = append(q.meanwhile, n)
		}
	}

	everyone := need{peer: everyPod, ports: dns, reason: wider("resolver", "It is a resolver, so "+s.words().Every("")+" may query it.")}
	q.text = fmt.Sprintf("May future workloads use %s as their resolver? It is the resolver of %s. "+
		"Until you answer, a new service that uses it has no DNS.", s.display(svc), count.List(names, 5))
	q.choices = []choice{
		{name: "observed", effect: "only the services that queried it"},
		configured,
		{name: "cluster", effect: everywhere(s.words()), replaces: true, needs: []need{everyone}},
	}
	return q, len(users) > 0
}
