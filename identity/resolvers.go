package identity

import (
	"maps"
	"net/netip"
	"slices"
)

// DNSPort is the port of resolvers (RFC 1035).
const DNSPort = 53

// dnsServices are the names that distributions give to a cluster's DNS Service.
var dnsServices = []string{"kube-system/kube-dns", "kube-system/coredns", "kube-system/rke2-coredns-rke2-coredns", "openshift-dns/dns-default"}

// IsClusterDNS reports whether s is the cluster's DNS Service.
func (s *KubeService) IsClusterDNS() bool {
	return slices.Contains(dnsServices, s.Namespace+"/"+s.Name)
}

// ResolversOf returns the sorted resolvers of a workload: its own and the configured ones. A nil workload has only the
// configured ones. The caller must not modify the result.
//
// If no node has reported the workload's own resolvers, it assumes [View.KnownResolvers]. This guess never affects
// firewall rules, because a node builds rules only for its own workloads, whose resolvers it always knows.
func (v *View) ResolversOf(w *Workload) []netip.Addr {
	switch {
	case w != nil && !w.ResolversKnown():
		return v.KnownResolvers()
	case w == nil || len(w.Resolvers) == 0:
		return v.Resolvers
	case len(v.Resolvers) == 0:
		return w.Resolvers
	}
	return normalAddrs(slices.Concat(v.Resolvers, w.Resolvers))
}

// ResolverBackends returns the pods and target ports behind those of a workload's resolvers that are Services. Socket
// load balancers send queries directly there. With port 53 of [View.ResolversOf], they are the workload's set of
// resolvers. Host-network backends are omitted, because their addresses are those of nodes.
func (v *View) ResolverBackends(w *Workload) (out []Endpoint) {
	for _, r := range v.ResolversOf(w) {
		for _, key := range v.PortsOf(r) {
			if key.Port != DNSPort || (key.Protocol != UDP && key.Protocol != TCP) {
				continue
			}
			for _, b := range v.Backends(key) {
				for _, a := range b.Workload.Addrs {
					if a.Is4() == r.Is4() && !b.Workload.HostNetwork {
						out = append(out, Endpoint{Addr: a, Protocol: key.Protocol, Port: b.Port})
					}
				}
			}
		}
	}
	return out
}

// IsResolverOf reports whether an address is among [View.ResolversOf]. It does not allocate.
func (v *View) IsResolverOf(w *Workload, a netip.Addr) bool {
	if w != nil && !w.ResolversKnown() {
		return v.IsKnownResolver(a)
	}
	return contains(v.Resolvers, a) || contains(w.ownResolvers(), a)
}

// ResolversKnown reports whether the workload's node has reported its resolvers. That is not so if its node runs no
// daemon or one before v0.5.0.
func (w *Workload) ResolversKnown() bool { return w.Local || w.Resolvers != nil }

// KnownResolvers returns the sorted addresses that are a resolver of any workload. Do not base verdicts on the result:
// every workload adds to it, and could thus change what another workload may reach. The caller must not modify it.
func (v *View) KnownResolvers() []netip.Addr {
	if len(v.Resolvers) == 0 {
		return v.reportedResolvers
	}
	return normalAddrs(slices.Concat(v.Resolvers, v.reportedResolvers))
}

// IsKnownResolver reports whether an address is among [View.KnownResolvers]. It does not allocate.
func (v *View) IsKnownResolver(a netip.Addr) bool {
	return contains(v.Resolvers, a) || contains(v.reportedResolvers, a)
}

// IsLookup reports whether key is the DNS port of a configured resolver.
func (v *View) IsLookup(key VIPKey) bool { return v.IsLookupBy(nil, key) }

// IsLookupBy reports whether key is the DNS port of one of a client's resolvers.
func (v *View) IsLookupBy(client *Workload, key VIPKey) bool {
	return key.Port == DNSPort && (key.Protocol == UDP || key.Protocol == TCP) && v.IsResolverOf(client, key.Addr)
}

// ChangesResolvers reports whether the change adds or removes a resolver of the workload.
func (c Change) ChangesResolvers() bool {
	return !slices.Equal(c.Before.ownResolvers(), c.After.ownResolvers())
}

func (w *Workload) ownResolvers() []netip.Addr {
	if w == nil {
		return nil
	}
	return w.Resolvers
}

// resolverUsers counts the workloads of the latest view that have each resolver.
type resolverUsers map[netip.Addr]int

// update applies changed workloads and returns the sorted resolvers. before is the previous result.
func (u resolverUsers) update(changes []Change, before []netip.Addr) []netip.Addr {
	changed := false
	for _, c := range changes {
		for _, a := range c.After.ownResolvers() {
			u[a]++
			changed = changed || u[a] == 1
		}
		for _, a := range c.Before.ownResolvers() {
			u[a]--
			if u[a] == 0 {
				delete(u, a)
				changed = true
			}
		}
	}
	if !changed {
		return before
	}
	return slices.SortedFunc(maps.Keys(u), netip.Addr.Compare)
}

// nodeReportLocked returns what the node of a Pod object has reported about that pod, or nil. Only the node knows its
// resolvers, and whether its lookups can be filtered. A report that has resolvers is preferred.
func (ix *Index) nodeReportLocked(r *record) (report *record) {
	if r.reported.Source != SourceKube {
		return nil
	}
	for _, o := range ix.groups[spaceName{r.reported.Namespace, r.reported.Name}] {
		if o.reported.Source == SourceGossip && ix.samePod(r, o) && (report == nil || !report.hasResolvers) {
			report = o
		}
	}
	return report
}
