package resolve

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// OwnResolver returns the peer that "dns" means for a client. Edges and requests do not record which resolver was
// queried, and each workload has its own. It returns other servers unchanged.
func OwnResolver(view *identity.View, client *identity.Workload, server identity.Peer) identity.Peer {
	if server.Kind != identity.Resolver || client == nil || view.IsResolverOf(client, server.Addr) {
		return server
	}
	if own := view.ResolversOf(client); len(own) > 0 {
		server.Addr = own[0]
	}
	return server
}

// NodeResolver reports whether one of a client's resolvers runs on its node, as Podman's does. If so, it returns the node
// as a peer with the address of that resolver.
func NodeResolver(view *identity.View, client *identity.Workload) (p identity.Peer, runs bool) {
	for _, a := range view.ResolversOf(client) {
		// Check this node's addresses even for a client on another node. Nodes do not publish the addresses of their
		// bridges, but those are often the same on every node.
		if slices.Contains(view.NodeOf(client), a) || slices.Contains(view.NodeAddrs, a) {
			return identity.Peer{Kind: identity.Node, Addr: a}, true
		}
	}
	return identity.Peer{}, false
}

// firstWorkload returns the workload of the first peer, or nil.
func firstWorkload(peers []identity.Peer) *identity.Workload {
	if len(peers) == 0 {
		return nil
	}
	return peers[0].Workload
}
