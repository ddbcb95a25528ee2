package flow

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// IsDNS reports whether an edge has DNS queries. Its clients called port 53, or its packets were recognized.
func (e *Edge) IsDNS() bool {
	if !e.Protocol.HasPorts() || e.Protocol == identity.SCTP || e.Server.Addr.IsMulticast() {
		return false
	}
	throughService := slices.ContainsFunc(e.VIPs.Items, func(vip Seen[Dialled]) bool { return vip.What.Key.Port == identity.DNSPort })
	return e.Port == identity.DNSPort || throughService || e.Application.Name == "DNS"
}

// Queried returns the services that have received DNS queries, once for each edge.
func Queried(edges []Edge) (out []identity.Service) {
	for i := range edges {
		if e := &edges[i]; e.Server.Kind == identity.Pod && e.IsDNS() && e.Allowed() {
			out = append(out, e.Server.Service)
		}
	}
	return out
}

// An Upstream is a server that a DNS server was seen to query.
//
// A DNS server forwards to the servers in its own configuration. The built-in rule for DNS allows those only while they
// happen to be the resolvers of its container too, which usually ends when the host is pointed at it.
type Upstream struct {
	Edge   *Edge
	Server End // that of the edge, but an address instead of "dns"
}

// Upstreams returns the upstreams of all DNS servers, except for those that a user has refused.
func Upstreams(v *identity.View, edges []Edge) []Upstream {
	return upstreamsOf(directory.Resolvers(v, Queried(edges)), v, edges)
}

func upstreamsOf(resolvers map[identity.Service]*directory.Resolver, v *identity.View, edges []Edge) (out []Upstream) {
	refused := map[Key]bool{}
	for i := range edges {
		if e := &edges[i]; e.Refused() {
			refused[e.Key] = true
		}
	}

	for i := range edges {
		e := &edges[i]
		if e.Client.Kind != identity.Pod || resolvers[e.Client.Service] == nil || !e.Allowed() {
			continue
		}

		// A socket load balancer sends queries directly to the target port of a Service.
		server := resolvers[e.Server.Service]
		switch {
		case !e.IsDNS() && (server == nil || server.Port != e.Port):
		case e.Server.Kind != identity.Resolver:
			out = append(out, Upstream{e, e.Server})
		default:
			for _, end := range hostEnds(queriedAddrs(v, e)) {
				if !refused[Key{e.Client, end, e.Protocol, e.Port}] {
					out = append(out, Upstream{e, end})
				}
			}
		}
	}
	return out
}

// queriedAddrs returns the addresses outside of its client that an edge to "dns" led to.
func queriedAddrs(v *identity.View, e *Edge) []netip.Addr {
	addrs := addrsOf(e, policy.Egress)
	if len(addrs) == 0 { // earlier versions recorded none
		svc := e.Client.Service
		members := filter(v.In(svc.Namespace), func(w *identity.Workload) bool { return w.Service == svc && !w.HostNetwork })
		addrs = resolversOf(v, svc, members, sharedResolvers(v))
	}
	return slices.DeleteFunc(addrs, netip.Addr.IsLoopback)
}

// resolversOf returns the resolvers of a service's workloads, or of its last one if none runs. Where those are not known,
// it assumes the shared ones.
func resolversOf(v *identity.View, svc identity.Service, members []*identity.Workload, shared []netip.Addr) (out []netip.Addr) {
	if len(members) == 0 {
		members = []*identity.Workload{v.StandIn(svc)}
	}
	for _, w := range members {
		if w != nil && w.ResolversKnown() {
			out = append(out, v.ResolversOf(w)...)
		} else {
			out = append(out, shared...)
		}
	}
	return out
}
