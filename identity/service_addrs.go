package identity

import (
	"net/netip"
	"slices"
)

// In IPVS mode, kube-proxy assigns every Service address to an interface of the node. These addresses identify the
// Service, not the node. The opposite also occurs: the external address of a Service may be the node's real address.

// SetProxyAddrs replaces the addresses that exist only on the Service proxy's own interface, and reports whether they
// changed. They are not treated as node addresses, even if [Index.SetNode] lists them. Cluster IPs are never treated as
// node addresses, on any interface.
func (ix *Index) SetProxyAddrs(addrs []netip.Addr) bool {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	changed := set(ix, &ix.proxyAddrs, normalAddrs(addrs))
	ix.pending.nodeAddrs = ix.pending.nodeAddrs || changed
	return changed
}

// splitNodeAddrsLocked separates the node's own addresses from the Service addresses on its interfaces.
func (ix *Index) splitNodeAddrsLocked() (own, proxied []netip.Addr) {
	own = make([]netip.Addr, 0, len(ix.nodeAddrs))
	for _, a := range ix.nodeAddrs {
		if contains(ix.proxyAddrs, a) || ix.serviceTable.isClusterIP(a) {
			proxied = append(proxied, a)
		} else {
			own = append(own, a)
		}
	}
	return own, proxied
}

// proxiedChanges records in d the Service ports whose address was added to or removed from the
// node's interfaces.
func (v *View) proxiedChanges(before *View, d *Delta) {
	recordMissing := func(addrs, other []netip.Addr) {
		for _, a := range addrs {
			if contains(other, a) {
				continue
			}
			for _, key := range v.PortsOf(a) {
				d.VIPs = append(d.VIPs, key)
				d.Backends = appendBackends(d.Backends, v.serviceBackends(key))
			}
		}
	}
	recordMissing(before.proxied, v.proxied)
	recordMissing(v.proxied, before.proxied)
	d.VIPs = sortedVIPs(d.VIPs)
}

// ProxySources returns the Service addresses that appear as the source when the node connects to a
// local workload. If a destination address is local, the kernel also uses it as the source, so the
// node's own calls to such a Service come from the Service's address.
func (v *View) ProxySources(w *Workload) (out []netip.Addr) {
	if len(v.proxied) == 0 || !v.IsHere(w) {
		return nil
	}
	for _, a := range w.Addrs {
		v.Fronts(Single(a), func(key VIPKey) {
			if contains(v.proxied, key.Addr) && !slices.Contains(out, key.Addr) {
				out = append(out, key.Addr)
			}
		})
	}
	return out
}
