package observe

import (
	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// completeCase adds the context that an alert needs to describe a case.
func (ob *Observer) completeCase(id string, c *alert.Case, conn policy.Connection) {
	r := &c.Record
	c.Repeat = r.Repeat
	switch r.Event {
	case flow.Spoof:
		c.OwnMAC = ob.dataplane.HasMAC(id, r.SourceMAC)
		c.Configured = ob.dataplane.HasConfigured(id, r.Client)
	case flow.Denied, flow.NewConnection:
		if !c.Known && r.Verdict == policy.Allow {
			c.Known = ob.isUsual(c)
		}
		if r.Direction != policy.Egress {
			return
		}
		if c.Decision.Verdict == policy.Allow {
			c.NewHost = c.Sighting.New && r.Verdict == policy.Allow && c.Server.Kind == identity.World && ob.newHost(c, conn)
			return
		}
		c.Answer = ob.isReplyToKnownEdge(r, c.Client, c.Server)
		if c.Server.Kind == identity.World {
			c.Expired = ob.expiredName(id, c, conn)
		}
	}
}

// isReplyToKnownEdge reports whether a datagram comes from a port that its receiver is known to call, which makes it a reply.
func (ob *Observer) isReplyToKnownEdge(r *flow.Record, client, server identity.Peer) bool {
	if r.Protocol != identity.UDP || r.ClientPort == 0 {
		return false
	}
	e, known := ob.Graph.Edge(flow.Key{Client: flow.EndOf(server), Server: flow.EndOf(client), Protocol: r.Protocol, Port: r.ClientPort})
	return known && e.Allowed()
}

// newHost reports whether a service calls an unusual external host under a rule that allows any host.
func (ob *Observer) newHost(c *alert.Case, conn policy.Connection) bool {
	if c.ClientMode == policy.Learn || c.Sighting.Folded || !c.Decision.Egress.Isolated {
		return false
	}
	if !ob.allowsAnyHost(c, conn) {
		return false
	}
	var counts []uint64
	for _, e := range ob.Graph.Edges() {
		if e.Client == c.Sighting.Key.Client && e.Server.Kind == identity.World && e.Key != c.Sighting.Key {
			if !e.Server.Addr.IsValid() && e.Server.Name == "" {
				return false // the hosts are merged into one edge
			}
			counts = append(counts, e.Count())
		}
	}
	return ob.cfg.Alerts.NewDestination.Odd(counts)
}

// expiredName returns the name under which policy would allow the connection if the client had resolved it again.
// The name comes from the client or from another workload of its service.
func (ob *Observer) expiredName(id string, c *alert.Case, conn policy.Connection) string {
	w := ob.dataplane.Lookup(id)
	if w == nil {
		return ""
	}
	names := []string{w.DNSNames().Expired(c.Record.Server), c.Sighting.Key.Server.Name}
	for _, other := range ob.dataplane.Workloads() {
		if known := other.DNSNames().Of(c.Record.Server); len(known) > 0 && ob.dataplane.ServiceOf(other) == ob.dataplane.ServiceOf(w) {
			names = append(names, known...)
		}
	}
	state := ob.desired.Snapshot()
	for _, name := range names {
		conn.Names = []string{name}
		if name != "" && state.Decide(conn).Verdict == policy.Allow {
			return name
		}
	}
	return ""
}
