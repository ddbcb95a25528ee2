package dataplane

import "net/netip"

// OriginalClients returns the clients whose TCP connections to a local server appear there with the address source, because
// the node masquerades them. Each call reads the node's connection table.
func (dp *Manager) OriginalClients(source netip.Addr, server netip.AddrPort) []netip.Addr {
	return dp.backends.OriginalClients(source, server)
}
