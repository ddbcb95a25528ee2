package observe

import (
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// ServiceSnapshot returns the facts for a directory of the services of a view, except for CronJobs and shared networks.
// edges are those of the whole cluster.
func (ob *Observer) ServiceSnapshot(view *identity.View, edges []flow.Edge) directory.Snapshot {
	current := ob.desired.Snapshot()
	activity := &directory.Activity{
		Now:            ob.now(),
		LastCalls:      map[identity.Service]time.Time{},
		Forgotten:      ob.IsForgotten,
		LacksNamespace: ob.hooks.Manifests.LacksNamespace,
		HasPolicy:      current.HasPolicy,
	}
	for i := range edges {
		e := &edges[i]
		for _, end := range []flow.End{e.Client, e.Server} {
			if end.Kind == identity.Pod {
				activity.LastCalls[end.Service] = ordered.Later(activity.LastCalls[end.Service], ordered.Later(e.Last, e.Decision.At))
			}
		}
	}
	return directory.Snapshot{View: view, Queried: flow.Queried(edges), Named: current.NamedServices(activity.Now), Activity: activity}
}

// services returns the directory that tells which ends of the cluster's edges are gone.
func (ob *Observer) services(edges []flow.Edge) *directory.Directory {
	return directory.Of(ob.ServiceSnapshot(ob.index.View(), edges))
}
