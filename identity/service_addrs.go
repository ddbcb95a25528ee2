package identity

import (
	"net/netip"
	"slices"
)

// In IPVS mode, kube-proxy assigns every Service address to an interface of the node. These addresses identify the
// Service, not the node. The opposite also occurs: the external address of a Service may be the node's real address.

// SetProxyAddrs replaces the addresses that exist only on the Service proxy's own interface. They do not count as the
// node's, even if [Index.SetNode] lists them. Cluster IPs never do, on any interface. It reports whether they changed.
func (ix *Index) SetProxyAddrs(addrs []netip.Addr) bool {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	changed := set(ix, &ix.proxyAddrs, normalAddrs(addrs))
	ix.tell(changed)
	return changed
}

// splitNodeAddrsLocked separates the node's own addresses from the Service addresses on its interfaces.
func (ix *Index) splitNodeAddrsLocked(p *plan) (own, proxied []netip.Addr) {
	own = make([]netip.Addr, 0, len(ix.nodeAddrs))
	for _, a := range ix.nodeAddrs {
		if p.clusterIPs[a] || contains(ix.proxyAddrs, a) {
			proxied = append(proxied, a)
		} else {
			own = append(own, a)
		}
	}
	return own, proxied
}

// ProxySources lists the Service addresses from which the node connects to a local workload. The kernel uses a local
// destination address as the source, so the node's own calls to such a Service come from the Service's address.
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
