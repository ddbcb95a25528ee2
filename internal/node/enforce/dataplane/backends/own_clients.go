package backends

import (
	"context"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/nodefilter"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/conntrack"
)

// ownClients is the state of a workload as a server of the clients in the node's own network.
type ownClients struct {
	access  nodefilter.NodeAccess
	applied bool // the filter has access
	recheck bool // the open connections must be evaluated
}

// ServeNode sets what the node's own clients may call. Call it after Serve.
func (c *Client) ServeNode(a nodefilter.NodeAccess) {
	s := &c.own
	if s.applied && s.access.Equal(a) {
		return
	}
	err := c.node.filter.PutNodeAccess(c.id, a)
	if err != nil { // the node clears the warning when it has written the rules again
		c.node.warnFilter(err)
	}
	*s = ownClients{access: a, applied: err == nil, recheck: a.Stops()}
}

// endOwnClients ends the TCP connections of the node that it may no longer open. The filter evaluates only their first
// segment.
func (c *Client) endOwnClients(ctx context.Context, ns *firewall.Namespace) {
	s := &c.own
	view := c.node.cfg.Index.View()
	me := view.Workload(c.id)
	if !s.recheck || me == nil {
		return
	}
	isNode := func(a netip.Addr) bool {
		return slices.Contains(view.NodeAddrs, a) || slices.Contains(view.ProxySources(me), a)
	}

	// The workload sees other clients with the node's address too. Listing the node's connections is expensive, so it waits
	// for the first socket that needs it.
	var open listing
	var listErr error
	isRevoked := func(local, remote netip.AddrPort) bool {
		if !isNode(remote.Addr()) || !s.access.Denies(identity.TCP, local.Port()) {
			return false
		}
		if open.masqueraded == nil && listErr == nil {
			open, listErr = c.node.list()
		}
		same := func(x conntrack.Connection) bool { return x.Backend == local && x.Source == remote }
		if i := slices.IndexFunc(open.masqueraded[local.Addr()], same); i >= 0 {
			client := open.masqueraded[local.Addr()][i].Client.Addr()
			return client.IsLoopback() || isNode(client) // only in the node's own list does loopback mean the node
		}
		leadsHere := func(p nodefilter.Port) bool { return p.Protocol == identity.TCP && p.Port == local.Port() }
		mayBeProxy := slices.ContainsFunc(c.server.ingress.Published, leadsHere) && !slices.ContainsFunc(open.toServices[remote.Addr()], same)
		return listErr == nil && !mayBeProxy
	}

	err := ns.EndIncoming(ctx, isRevoked)
	if err != nil {
		c.node.warnConnections(err)
	}
	s.recheck = err != nil || listErr != nil
}

// OpenProbes returns why pods in the node's network can reach the ports of probes, or nil if they cannot.
func (n *Node) OpenProbes() error { return n.filter.OpenProbes() }
