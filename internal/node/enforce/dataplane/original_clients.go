package dataplane

import "net/netip"

// OriginalClients returns the clients that the node masquerades as source in their TCP connections to a local server. Each
// call reads the node's connection table.
func (dp *Manager) OriginalClients(source netip.Addr, server netip.AddrPort) []netip.Addr {
	return dp.backends.OriginalClients(source, server)
}
