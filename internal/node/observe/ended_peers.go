package observe

import (
	"time"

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
	if c == client && s == server || ob.desired.Snapshot().Policies.Set.Evaluate(view, policy.Connection{Client: c, Server: s, Protocol: r.Protocol, Port: r.Port}).Verdict != policy.Allow {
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

// identityDelay is how long after its first packets a workload of another node may become known here.
const identityDelay = 30 * time.Second

// attributeLate moves recent allowed edges from an address to the workload that turned out to own it.
func (ob *Observer) attributeLate() {
	now := ob.now()
	var moved []flow.Edge
	owner := func(end flow.End, first time.Time) flow.End {
		if end.Addr.IsValid() {
			if p := ob.index.NameWithin(end.Addr, first, now); p.Kind == identity.Pod {
				return flow.EndOf(p)
			}
		}
		return end
	}
	ob.Graph.Forget(func(e *flow.Edge) bool {
		if now.Sub(e.First) > identityDelay || e.Count() == 0 {
			return false
		}
		to := *e
		if to.Client, to.Server = owner(e.Client, e.First), owner(e.Server, e.First); to.Key != e.Key {
			to.Held = ""
			moved = append(moved, to)
		}
		return to.Key != e.Key
	})
	if len(moved) == 0 {
		return
	}
	ob.Graph.Restore(moved)
	ob.Graph.Redo(moved, nil)
	for i := range moved {
		ob.Baseline.Learn(flow.Sighting{Key: moved[i].Key}, moved[i].First)
	}
	ob.markDirty()
}
