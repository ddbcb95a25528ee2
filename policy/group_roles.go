package policy

import (
	"iter"
	"net/netip"
	"slices"
	"sort"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// unrouted are the addresses that a node does not forward, and for which the rules of a workload have exceptions.
var unrouted = parseCIDRs([]string{
	"0.0.0.0/32", "127.0.0.0/8", "169.254.0.0/16", "224.0.0.0/4", "255.255.255.255/32", "::/127", "fe80::/10", "ff00::/8",
})

// roles iterates over the addresses that have a role in the cluster, such as those of pods, nodes and Services. Their verdict
// cannot be derived from CIDRs alone, because a rule can match them in another way or the node translates them.
func roles(v *identity.View) iter.Seq[netip.Prefix] {
	return func(yield func(netip.Prefix) bool) {
		r := roleVisitor{view: v, yield: yield}
		r.blocks(slices.Concat(unrouted, v.Cluster(), v.PodRanges(), v.PodBlocks, v.Networks[NetworkMetadata]))
		r.addrs(slices.Concat(v.NodeAddrs, v.APIServerSources(), identity.HairpinSources())...)
		r.endpoints(v.APIServer())
		for _, addrs := range v.AddrsByNode() {
			r.addrs(addrs...)
		}
		for _, w := range v.Workloads {
			r.workload(w)
		}
		for a := range v.VIPNames {
			r.addrs(a)
		}
		for _, key := range v.VIPKeys() {
			r.port(key)
		}
		for i := range v.Services {
			r.endpoints(v.Endpoints(v.Services[i].Namespace, v.Services[i].Name))
		}
	}
}

// rolesSince is like roles, but may omit the addresses that already had a role in an earlier view.
func rolesSince(v *identity.View, generation uint64) iter.Seq[netip.Prefix] {
	d := v.Since(generation)
	if d.Whole || d.OwnNode || d.Cluster {
		return roles(v)
	}
	return func(yield func(netip.Prefix) bool) {
		r := roleVisitor{view: v, yield: yield}
		r.addrs(d.Hosts...)
		for _, c := range d.Changes {
			r.workload(c.After)
		}
		for _, w := range d.Backends {
			r.workload(w)
		}
		for _, key := range d.VIPs {
			r.port(key)
		}
		for _, s := range d.Services {
			r.endpoints(v.Endpoints(s.Namespace, s.Name))
		}
	}
}

// roleVisitor passes addresses to the consumer of an iterator until that stops.
type roleVisitor struct {
	view    *identity.View
	yield   func(netip.Prefix) bool
	stopped bool
}

func (r *roleVisitor) visit(p netip.Prefix) {
	if !r.stopped {
		r.stopped = !r.yield(p)
	}
}

func (r *roleVisitor) blocks(list []netip.Prefix) {
	for _, p := range list {
		r.visit(p)
	}
}

func (r *roleVisitor) addrs(list ...netip.Addr) {
	for _, a := range list {
		r.visit(identity.Single(a))
	}
}

func (r *roleVisitor) workload(w *identity.Workload) {
	if w != nil {
		r.addrs(w.Addrs...)
	}
}

func (r *roleVisitor) port(key identity.VIPKey) {
	r.addrs(key.Addr)
	for _, b := range r.view.Backends(key) {
		r.workload(b.Workload)
	}
}

func (r *roleVisitor) endpoints(list []identity.Endpoint) {
	for _, e := range list {
		r.addrs(e.Addr)
	}
}

// overlapping returns those of the sorted, disjoint prefixes that overlap p.
func overlapping(sorted []netip.Prefix, p netip.Prefix) []netip.Prefix {
	from := sort.Search(len(sorted), func(i int) bool { return !sorted[i].Addr().Less(p.Addr()) })
	if from > 0 && sorted[from-1].Overlaps(p) {
		from--
	}
	n := sort.Search(len(sorted)-from, func(i int) bool { return !sorted[from+i].Overlaps(p) })
	return sorted[from : from+n]
}

// overlappingAny returns those of the sorted, disjoint prefixes that overlap any of the others, in order.
func overlappingAny(sorted []netip.Prefix, others iter.Seq[netip.Prefix]) (out []netip.Prefix) {
	for p := range others {
		last := len(out) - 1
		insideLast := last >= 0 && out[last].Bits() <= p.Bits() && out[last].Overlaps(p)
		if !insideLast {
			out = append(out, overlapping(sorted, p)...)
		}
	}
	slices.SortFunc(out, identity.ComparePrefixes)
	return slices.Compact(out)
}
