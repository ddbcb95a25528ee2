package backends

import (
	"net/netip"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/procinfo"
)

// Hides reports whether a connection that a workload received from the node was made for another client.
func (n *Node) Hides(r flow.Record) bool {
	if n.filter.Hides(r) {
		return true
	}
	// The filter misses a client that reached the proxy before the workload had rules.
	mayBeProxy := r.ClientPort != 0 && len(n.filter.Fronts(r.Protocol, netip.AddrPortFrom(r.Server, r.Port))) > 0
	return mayBeProxy && !n.filter.NodeUsesFront(r) && procinfo.HeldByProxy(r)
}

// Forwards reports whether the node has recently called the server of a record for other clients.
func (n *Node) Forwards(r flow.Record) bool { return n.filter.Forwards(r) }

// OriginalClients returns the clients of the open TCP connections that a local server has with source, an address of the
// node: those that the node masquerades or proxies, and source for the node's own. The filter remembers a client only for
// a minute, and has never seen those that an adopted server already had.
func (n *Node) OriginalClients(source netip.Addr, server netip.AddrPort, adopted bool) []netip.Addr {
	fronts := n.filter.Fronts(identity.TCP, server)
	clients, _ := procinfo.ClientsOnNode(source, server, fronts) // after an error, none is known

	// Listing the translated connections is expensive, and only an adopted server can have unknown clients among them.
	if adopted {
		clients = append(clients, n.translatedClients(source, server, time.Now())...)
	} else if len(clients) == 0 {
		clients = n.translatedClients(source, server, time.Now().Add(-pollInterval))
	}
	if len(clients) == 0 && len(fronts) == 0 { // the connection has ended, and no proxy can have made it
		return []netip.Addr{source}
	}

	own := n.cfg.Index.View().NodeAddrs
	for i, a := range clients {
		if a.IsLoopback() || slices.Contains(own, a) {
			clients[i] = source
		}
	}
	slices.SortFunc(clients, netip.Addr.Compare)
	return slices.Compact(clients)
}

// translatedClients returns the clients whose TCP connections the node has translated into ones from source to a server.
func (n *Node) translatedClients(source netip.Addr, server netip.AddrPort, since time.Time) (clients []netip.Addr) {
	open, _ := n.listSince(since) // it reports its errors as a status warning
	for _, c := range slices.Concat(open.masqueraded[server.Addr()], open.toServices[source]) {
		if identity.Protocol(c.Protocol) == identity.TCP && c.Backend == server && c.Source.Addr() == source {
			clients = append(clients, c.Client.Addr())
		}
	}
	return clients
}
