package cluster

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/hostnet"
)

// With Cilium's tunnel, a node calls the pods of other nodes from its router address, which its Node object does not
// list. Each member therefore publishes it. The address is claimed like that of a workload, so a node cannot take one
// from another's ranges or workloads, and one that two nodes claim belongs to neither.

// routersKey is the reserved key of a member's router addresses: a list with at most one of each family, of 4 or 16
// bytes. Older versions ignore it.
const routersKey = "@routers"

// routers is the state of the published router addresses. It is used only by routineCluster.
type routers struct {
	nodeAddrs []netip.Addr // this node's addresses when it last published
}

// publishRouters publishes this node's router addresses if its addresses have changed.
func (c *Member) publishRouters() {
	nodeAddrs := c.index.View().NodeAddrs
	if slices.Equal(nodeAddrs, c.routers.nodeAddrs) {
		return
	}
	own := onePerFamily(hostnet.CiliumAddrs())
	entry, err := routersEntry(own)
	written := false
	if err == nil {
		written, err = c.State.Write(gossip.Endpoints, entry)
	}
	c.health.WarnIf("cluster routers", err != nil, "cannot share this node's router addresses with other nodes: %v", err)
	if err != nil {
		return
	}
	if written {
		c.gossipJournal.markDirty()
	}

	c.routers.nodeAddrs = nodeAddrs
	c.claims.grantRouters(c.cfg.Node, own)
	if c.inventory.SetRouters(c.cfg.Node, own) {
		c.dataplane.ReconcilePeers("router addresses")
	}
}

// routersEntry returns the entry for some addresses. Without any, it withdraws the key.
func routersEntry(addrs []netip.Addr) (e gossip.Entry, err error) {
	var raw [][]byte
	for _, a := range addrs {
		raw = append(raw, a.AsSlice())
	}
	e.Key = routersKey
	if len(raw) > 0 {
		e.Value, err = endpointCodec.Marshal(raw)
	}
	return e, err
}

func decodeRouters(value []byte) (addrs []netip.Addr, err error) {
	var raw [][]byte
	if err := endpointCodec.Unmarshal(value, &raw); err != nil {
		return nil, err
	}
	for _, b := range raw {
		if a, _ := netip.AddrFromSlice(b); a.IsGlobalUnicast() {
			addrs = append(addrs, a.Unmap())
		}
	}
	return onePerFamily(addrs), nil
}

func onePerFamily(addrs []netip.Addr) (out []netip.Addr) {
	for _, a := range addrs {
		if !slices.ContainsFunc(out, func(b netip.Addr) bool { return a.Is4() == b.Is4() }) {
			out = append(out, a)
		}
	}
	return out
}

// receiveRouters applies the router addresses of another member, or their absence, and reports whether the index changed.
func (c *Member) receiveRouters(owner string) bool {
	var addrs []netip.Addr
	if value, exists := c.State.Entry(owner, gossip.Endpoints, routersKey); exists && !c.absences.isExpired(owner) {
		var err error
		if addrs, err = decodeRouters(value); err != nil {
			c.clusterAlarm(gossip.Alarm{Node: owner, Kind: gossip.AlarmMalformed, What: "its router addresses: " + err.Error()})
		}
	}
	view := c.index.View()
	addrs = slices.DeleteFunc(addrs, func(a netip.Addr) bool { return !mayBeRouter(view, owner, a) })
	return c.inventory.SetRouters(owner, c.claims.grantRouters(owner, addrs))
}

// mayBeRouter reports whether an address has no other meaning that a node could take over. A pod that has it takes
// precedence in the index.
func mayBeRouter(view *identity.View, owner string, a netip.Addr) bool {
	for name, n := range view.Nodes {
		if name != owner && slices.Contains(n.Addrs, a) {
			return false
		}
	}
	isAPIServer := slices.ContainsFunc(view.APIServer(), func(e identity.Endpoint) bool { return e.Addr == a })
	if isAPIServer || view.VIPNames[a] != "" || view.IsKnownResolver(a) || view.IsMetadata(a) || slices.Contains(view.NodeAddrs, a) {
		return false
	}
	configured := slices.ContainsFunc(view.PodBlocks, func(p netip.Prefix) bool { return p.Addr().Is4() == a.Is4() })
	return !configured || slices.ContainsFunc(view.PodBlocks, func(p netip.Prefix) bool { return p.Contains(a) })
}

// grantRouters records the router addresses that a node claims, and returns those that are granted.
func (cl *claims) grantRouters(owner string, addrs []netip.Addr) []netip.Addr {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	if err := cl.list.Set(owner, routersKey, addrs, "router of "+owner); err != nil {
		cl.clusterAlarm(gossip.Alarm{Node: owner, Kind: gossip.AlarmFull, What: err.Error()})
	}
	return cl.list.Held(gossip.Ref{Node: owner, Key: routersKey})
}
