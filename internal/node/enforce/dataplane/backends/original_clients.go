package backends

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// OriginalClients returns the clients whose TCP connections to a local server have another source address there, because
// the node masquerades them. Unlike the filter, it also knows connections that are older than the server's rules.
func (n *Node) OriginalClients(source netip.Addr, server netip.AddrPort) (clients []netip.Addr) {
	open, _ := n.list() // list reports its errors as a status warning
	for _, c := range open.masqueraded[server.Addr()] {
		if identity.Protocol(c.Protocol) == identity.TCP && c.Backend == server && c.Source.Addr() == source {
			clients = append(clients, c.Client.Addr())
		}
	}
	slices.SortFunc(clients, netip.Addr.Compare)
	return slices.Compact(clients)
}
