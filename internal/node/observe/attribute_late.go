package observe

import (
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

// identityDelay is how long after its first packets a workload of another node may become known here.
const identityDelay = 30 * time.Second

// attributeLate moves allowed edges to services that were not known when they were recorded.
func (ob *Observer) attributeLate() {
	view, now := ob.index.View(), ob.now()
	var moved []flow.Edge
	ob.Graph.Forget(func(e *flow.Edge) bool {
		to := ob.successors(view, e, now)
		moved = append(moved, to...)
		return len(to) > 0
	})
	if len(moved) == 0 {
		return
	}
	for i := range moved {
		moved[i].Held = "" // reviewed again under its new key
		ob.Baseline.Learn(flow.Sighting{Key: moved[i].Key}, moved[i].First)
	}
	ob.Graph.Restore(moved)
	ob.Graph.Redo(moved, nil)
	ob.markDirty()
}

// successors returns the edges that replace one to a Service that was empty, or a recent one with an address that
// had no known owner.
func (ob *Observer) successors(view *identity.View, e *flow.Edge, now time.Time) []flow.Edge {
	owner := func(end flow.End) flow.End {
		if end.Addr.IsValid() {
			if p := ob.index.NameWithin(end.Addr, e.First, now); p.Kind == identity.Pod {
				return flow.EndOf(p)
			}
		}
		return end
	}
	switch {
	case e.Count() == 0:
	case e.Server.Kind == identity.VIP:
		if to := flow.Resolve([]flow.Edge{*e}, view); !slices.ContainsFunc(to, func(o flow.Edge) bool { return o.Server.Kind != identity.Pod }) {
			return to
		}
	case now.Sub(e.First) <= identityDelay:
		to := *e
		if to.Client, to.Server = owner(e.Client), owner(e.Server); to.Key != e.Key {
			return []flow.Edge{to}
		}
	}
	return nil
}
