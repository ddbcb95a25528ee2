package identity

import (
	"net/netip"
	"slices"
)

// hairpinSources are the source addresses that network plugins substitute when a Service sends a
// connection back to its own client. They are not addresses of the node, and no router forwards
// them.
var hairpinSources = []netip.Addr{
	netip.MustParseAddr("169.254.0.5"),   // OVN-Kubernetes in OpenShift 4.17 and later
	netip.MustParseAddr("169.254.42.1"),  // Cilium
	netip.MustParseAddr("169.254.169.5"), // OVN-Kubernetes
	netip.MustParseAddr("fd69::5"),       // OVN-Kubernetes
	netip.MustParseAddr("fe80::1"),       // Cilium
}

// HairpinSources returns the fixed source addresses from which a workload may reach itself through
// a Service, sorted. The caller must not modify them.
func HairpinSources() []netip.Addr { return hairpinSources }

// HairpinPorts returns the ports on which w can receive its own connections from the given source,
// which are the ports on which w is the backend of a Service. The keys have w's address. The result
// is empty unless source is one of [HairpinSources].
func (v *View) HairpinPorts(w *Workload, source netip.Addr) (out []VIPKey) {
	if !contains(hairpinSources, source) || v.Owner(source) != nil {
		return nil
	}
	for _, a := range w.ownAddrs() {
		if a.Is4() != source.Is4() {
			continue
		}
		v.Fronts(Single(a), func(key VIPKey) {
			backends := v.serviceBackends(key)
			// A Service without a selector lists the workload under the ID of its endpoint address.
			for _, id := range []string{w.ID, endpointID + a.String()} {
				if i, found := slices.BinarySearchFunc(backends, id, compareBackendID); found {
					out = append(out, VIPKey{a, key.Protocol, backends[i].Port})
				}
			}
		})
	}
	return sortedVIPs(out)
}

func compareBackendID(b Backend, id string) int { return compareID(b.Workload, id) }
