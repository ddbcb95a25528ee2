package backends

import (
	"context"
	"net/netip"
	"slices"
	"sync"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/conntrack"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// denials is the state of a workload as a user of the node's large AddressGroups.
type denials struct {
	addrs   []netip.Addr
	active  []policy.SharedDenial // the filter has these, for addrs
	wanted  []policy.SharedDenial
	written bool // the latest write succeeded
	recheck bool // the open connections must be evaluated
	joined  bool // recheck was set when the workload had no denials yet
}

// AddDenials adds the denials that the next ruleset of the workload relies on. The previous ones stay until
// SettleDenials, because the active ruleset still relies on them.
func (c *Client) AddDenials(addrs []netip.Addr, list []policy.SharedDenial) error {
	d := &c.denials
	d.wanted = list
	both := slices.Clone(list)
	for _, old := range d.active {
		if !slices.ContainsFunc(list, old.Equal) {
			both = append(both, old)
		}
	}
	isNew := func(x policy.SharedDenial) bool { return !slices.ContainsFunc(d.active, x.Equal) }
	if !d.recheck && !c.unstarted {
		d.recheck = slices.ContainsFunc(list, isNew)
	}
	d.joined = d.recheck && (d.joined || len(d.active) == 0)
	return c.putDenials(addrs, both)
}

// SettleDenials removes the denials that only previous rulesets relied on, including those of a previous daemon, and
// ends the connections that the others deny.
func (c *Client) SettleDenials(ctx context.Context, ns *firewall.Namespace) error {
	d := &c.denials
	if err := c.putDenials(d.addrs, d.wanted); err != nil {
		return err
	}
	if d.recheck {
		err := c.endDenied(ctx, ns)
		d.recheck = err != nil
		d.joined = d.joined && d.recheck
	}
	return c.node.filter.DropInheritedDenials(d.addrs)
}

func (c *Client) putDenials(addrs []netip.Addr, list []policy.SharedDenial) error {
	d := &c.denials
	if d.written && slices.Equal(d.addrs, addrs) && slices.EqualFunc(d.active, list, policy.SharedDenial.Equal) {
		return nil
	}
	err := c.node.filter.PutDenials(c.id, addrs, list)
	d.addrs = addrs
	d.active = list
	d.written = err == nil
	return err
}

// endDenied ends the denied TCP connections. The filter already drops their packets, but neither end would notice.
//
// One listing of the node's connection table serves all workloads, but it lacks the connections that have been idle
// since before the node tracked any. The workload's sockets are listed instead if there may be such connections.
func (c *Client) endDenied(ctx context.Context, ns *firewall.Namespace) error {
	if c.denials.joined || !c.node.tracked.Load() {
		return ns.EndDenied(ctx, func(dir policy.Direction, peer netip.Addr, port uint16) bool {
			return Denies(c.denials.active, dir, peer, identity.TCP, port)
		})
	}
	open, err := c.node.listGrouped()
	if err != nil {
		return err
	}
	for _, dir := range []policy.Direction{policy.Egress, policy.Ingress} {
		var denied []conntrack.Connection
		for _, x := range connectionsOf(open[dir], c.denials.addrs) {
			if peer, port := remoteEnd(x, dir); Denies(c.denials.active, dir, peer, identity.TCP, port) {
				denied = append(denied, x)
			}
		}
		if len(denied) == 0 {
			continue
		}
		if err := c.end(ctx, ns, dir, denied); err != nil {
			return err
		}
	}
	return nil
}

// Denies reports whether one of the denials applies to a connection with a peer.
func Denies(list []policy.SharedDenial, dir policy.Direction, peer netip.Addr, protocol identity.Protocol, port uint16) bool {
	return slices.ContainsFunc(list, func(d policy.SharedDenial) bool { return d.Direction == dir && d.Denies(peer, protocol, port) })
}

// remoteEnd returns the peer and the server's port of a connection, as the workload's policy sees them.
func remoteEnd(c conntrack.Connection, dir policy.Direction) (netip.Addr, uint16) {
	if dir == policy.Egress {
		return c.Dialed.Addr(), c.Dialed.Port()
	}
	return c.Client.Addr(), c.Backend.Port()
}

// groupedConnections are TCP connections with members of shared groups, by direction and by the address of the other end.
type groupedConnections map[policy.Direction]map[netip.Addr][]conntrack.Connection

// groupListing caches the connections with members of shared groups. No denied connection opens after the filter was
// written, so one listing serves all workloads until the next write.
type groupListing struct {
	mu     sync.Mutex
	writes uint64
	open   groupedConnections // nil if there is no listing
}

func (l *groupListing) forget() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open = nil
}

// listGrouped returns the open connections with members of shared groups. It reuses a listing that is at least as new
// as the filter was when the call began.
func (n *Node) listGrouped() (groupedConnections, error) {
	l := &n.grouped
	_, writesAtCall := n.filter.SharedGroups()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open != nil && l.writes >= writesAtCall {
		return l.open, nil
	}
	groups, writes := n.filter.SharedGroups()
	isMember := func(a netip.Addr) bool {
		return slices.ContainsFunc(groups, func(g *policy.SharedGroup) bool { return g.Contains(a) })
	}
	open := groupedConnections{policy.Egress: {}, policy.Ingress: {}}
	add := func(c conntrack.Connection, dir policy.Direction, own netip.Addr) {
		if peer, _ := remoteEnd(c, dir); isMember(peer) {
			open[dir][own] = append(open[dir][own], c)
		}
	}
	err := conntrack.TCP(func(c conntrack.Connection) {
		add(c, policy.Egress, c.Client.Addr())
		add(c, policy.Ingress, c.Backend.Addr())
	})
	n.warn("group connections", "open connections with denied AddressGroups are blocked, but not closed", err)
	if err == nil {
		l.open = open
		l.writes = writes
	}
	return open, err
}
