package backends

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/nodefilter"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/conntrack"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// drainInterval is the shortest time between two checks of whether a draining port still has connections.
const drainInterval = 20 * time.Second

// Client is one workload's part of the filter. Call Prepare and Serve before its ruleset is applied, and Finish
// afterward. It is not safe for concurrent use.
type Client struct {
	node  *Node
	id    string
	names func(netip.Addr) []string

	egress      policy.Side // the side of the last Prepare, without draining ports
	enforcing   bool
	unstarted   bool
	hadServices bool // the cluster has had a Service
	recheck     bool // the open connections must be evaluated
	checkedAt   time.Time

	applied, wanted nodefilter.Egress      // the filter rules for the workload's active ruleset, and for its next one
	unfinished      bool                   // the filter has both applied and wanted, until Finish
	denied          []conntrack.Connection // for Finish to end

	server  server
	own     ownClients
	denials denials
}

// Client returns the state for a workload. A workload that has not started yet has no connections to evaluate.
// names returns the DNS names by which the workload knows an address.
func (n *Node) Client(id string, started bool, names func(netip.Addr) []string) *Client {
	return &Client{node: n, id: id, names: names, unstarted: !started, server: server{unstarted: !started}}
}

// Prepare adds the filter rules that spec needs, and returns the egress side to apply. That side also allows the
// draining ports: those that policy no longer allows, but that have open connections to allowed backends. Connections
// to the quarantined backends are dropped in every mode.
func (c *Client) Prepare(set *policy.Set, view *identity.View, spec firewall.Spec, quarantined []policy.DeniedBackend) policy.Side {
	e := evaluator{set: set, view: view, client: view.Workload(c.id), names: c.names}
	egress := spec.Sides.Egress
	if spec.Mode != policy.Learn {
		egress.DeniedBackends = e.deniedBackends(egress)
	}
	enforcing := spec.Mode == policy.Enforce && egress.Judged()
	c.hadServices = c.hadServices || len(view.VIPKeys())+len(view.PortHosts(e.client)) > 0
	mayHaveConnections := c.hadServices && !c.unstarted
	if !enforcing || !mayHaveConnections {
		c.recheck = false
	} else if !c.recheck {
		c.recheck = !c.enforcing || c.revokes(egress)
	}
	c.egress = egress
	c.enforcing = enforcing
	c.unstarted = false
	c.denied = nil

	rules := nodefilter.Egress{
		Clients:   sources(spec, set.GrantedAddrs(e.client)),
		AlertOnly: spec.Mode != policy.Enforce,
		Reject:    egress.OnDeny == policy.Reject,
	}
	if spec.Mode != policy.Learn {
		rules.Denied = egress.DeniedBackends
	}
	if e.client != nil && !e.client.BypassesNode {
		rules.Quarantined = quarantined
	}
	if enforcing {
		rules.Draining = slices.DeleteFunc(slices.Clone(c.wanted.Draining), e.allowsPort)
	}
	c.want(rules) // before the listing below, so that no connection to a denied backend can open after it
	drainCheckDue := len(rules.Draining) > 0 && time.Since(c.checkedAt) > drainInterval
	if c.recheck || drainCheckDue {
		if open, err := c.node.list(); err == nil { // list reports its errors as a status warning
			rules.Draining, c.denied = e.classify(connectionsOf(open.toServices, rules.Clients))
			c.recheck = len(c.denied) > 0
			c.checkedAt = time.Now()
			c.want(rules)
		}
	}
	if len(rules.Draining) == 0 {
		return spec.Sides.Egress
	}
	egress = set.EgressAdmitting(view, e.client, rules.Draining)
	egress.OnDeny = spec.Sides.Egress.OnDeny
	return egress
}

// want adds rules to the filter. The previous ones stay, because the active ruleset still depends on them.
func (c *Client) want(rules nodefilter.Egress) {
	old := c.wanted
	c.wanted = rules
	if sameEgress(old, rules) {
		return
	}
	c.unfinished = true
	c.node.warnFilter(c.node.filter.PutEgress(c.id, c.applied, rules))
}

func sameEgress(a, b nodefilter.Egress) bool {
	if a.AlertOnly != b.AlertOnly || a.Reject != b.Reject || !slices.Equal(a.Quarantined, b.Quarantined) {
		return false
	}
	return slices.Equal(a.Clients, b.Clients) && slices.Equal(a.Denied, b.Denied) && slices.Equal(a.Draining, b.Draining)
}

// revokes reports whether next may deny a Service port or a backend that was allowed.
func (c *Client) revokes(next policy.Side) bool {
	deniesOtherBackends := len(next.DeniedBackends) > 0 && !slices.Equal(next.DeniedBackends, c.egress.DeniedBackends)
	return deniesOtherBackends || c.node.revokes(c.egress, next)
}

// revokes reports whether next may deny a peer that was allowed before. It ignores pods that have ended, which is the
// usual change, because listing connections is expensive.
func (n *Node) revokes(before, next policy.Side) bool {
	if next.Isolated && !before.Isolated {
		return true
	}
	lost, _ := before.Entries.Diff(next.Entries)
	_, denied := before.Denied.Diff(next.Denied)
	mayStillExist := func(e policy.Entry) bool {
		return !e.Peer.IsSingleIP() || n.cfg.Index.LastOwner(e.Peer.Addr(), time.Now()) == nil
	}
	return len(denied) > 0 || slices.ContainsFunc(lost, mayStillExist)
}

// Finish removes the filter rules that only the previous ruleset needed, and ends the connections to denied backends.
func (c *Client) Finish(ctx context.Context, ns *firewall.Namespace) {
	if c.unfinished {
		dropErr := c.node.filter.DropInheritedEgress(func(a netip.Addr) bool { return slices.Contains(c.wanted.Clients, a) })
		putErr := c.node.filter.PutEgress(c.id, c.wanted)
		c.node.warnFilter(cmp.Or(putErr, dropErr))
		c.applied = c.wanted
		c.unfinished = false
	}
	if len(c.denied) > 0 {
		err := c.end(ctx, ns, policy.Egress, c.denied)
		c.recheck = err != nil
		c.denied = nil
	}
	c.endRevokedClients(ctx, ns)
	c.endOwnClients(ctx, ns)
}

// end ends and reports connections of the workload in one direction.
func (c *Client) end(ctx context.Context, ns *firewall.Namespace, d policy.Direction, list []conntrack.Connection) error {
	type ends struct{ local, remote netip.AddrPort }
	sockets := map[ends]bool{}
	counts := map[flow.Record]uint64{}
	for _, x := range list {
		protocol := identity.Protocol(x.Protocol)
		socket := ends{local: x.Client, remote: x.Dialed}
		if d == policy.Ingress {
			socket = ends{local: x.Backend, remote: x.Source}
		}
		if protocol == identity.TCP {
			sockets[socket] = true
		}
		record := flow.Record{
			Event:     flow.Denied,
			Direction: d,
			Client:    x.Client.Addr(),
			Server:    x.Backend.Addr(),
			Protocol:  protocol,
			Port:      x.Backend.Port(),
		}
		counts[record]++
	}
	// The sockets go first: their resets need the translation to reach the peer.
	err := ns.EndConnections(ctx, func(local, remote netip.AddrPort) bool { return sockets[ends{local, remote}] })
	err = errors.Join(err, conntrack.Delete(list))
	c.node.warnConnections(err)
	for r, n := range counts {
		r.Time = time.Now()
		r.Count = n
		c.node.cfg.Ended(c.id, r)
	}
	return err
}

// Remove removes the rules of a workload that has ended.
func (c *Client) Remove() { c.node.warnFilter(c.node.filter.Remove(c.id)) }

// sources lists the addresses from which a workload sends. Granted ranges are left out, because other hosts may have
// addresses in them. A single address in spec.Sources counts only if it was granted as such: it may also be all that
// remains of a granted range after the addresses of other workloads were removed.
func sources(spec firewall.Spec, granted []netip.Addr) (out []netip.Addr) {
	for _, ifc := range spec.Interfaces {
		for _, a := range ifc.Addrs {
			out = append(out, identity.Normal(a))
		}
	}
	for _, p := range spec.Sources {
		if p.IsSingleIP() && slices.Contains(granted, p.Addr()) {
			out = append(out, p.Addr())
		}
	}
	return append(out, spec.Shared...)
}
