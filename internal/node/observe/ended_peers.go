package observe

import (
	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// When a pod ends, its address leaves the rules of its peers. Some still call it for a while: they keep the addresses
// of a headless Service, or scrape it. That is stopped, and nothing to alert of where the pod itself might be called.

// endedEnds attributes a denied connection to the last owners of its addresses if it would have been allowed for
// them. Otherwise it keeps the addresses, which may have new owners that are not known yet.
func (ob *Observer) endedEnds(view *identity.View, r *flow.Record, client, server identity.Peer) (identity.Peer, identity.Peer) {
	if !r.Stopped() {
		if last := ob.lastOwner(server, r); last != server {
			if _, known := ob.Graph.Edge(flow.Key{Client: flow.EndOf(client), Server: flow.EndOf(last), Protocol: r.Protocol, Port: r.Port}); known {
				return client, last // a retry on a known edge, not a new outside host
			}
		}
		return client, server
	}
	c, s := ob.lastOwner(client, r), ob.lastOwner(server, r)
	if c == client && s == server || ob.desired.Snapshot().At(view).Decide(policy.Connection{Client: c, Server: s, Protocol: r.Protocol, Port: r.Port}).Verdict != policy.Allow {
		return client, server
	}
	return c, s
}

func (ob *Observer) lastOwner(p identity.Peer, r *flow.Record) identity.Peer {
	if p.Kind == identity.World {
		if w := ob.index.LastOwner(p.Addr, r.Time); w != nil {
			return identity.Peer{Kind: identity.Pod, Addr: p.Addr, Workload: w}
		}
	}
	return p
}

// callsEnded reports whether policy stopped a connection only because a pod at one end of it had ended.
func (ob *Observer) callsEnded(c *alert.Case) bool {
	ended := func(p identity.Peer) bool {
		return p.Workload != nil && ob.index.LastOwner(p.Addr, c.Record.Time) != nil
	}
	return c.Record.Stopped() && !c.Repeat && c.Decision.Verdict == policy.Allow && (ended(c.Client) || ended(c.Server))
}
