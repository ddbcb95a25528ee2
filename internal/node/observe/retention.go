package observe

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/node/archive"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

const (
	// crowdedEdges is the size of the graph or archive from which uniquely named jobs are removed.
	crowdedEdges = 16_384
	// pruneEvery is the interval at which that is checked.
	pruneEvery = 10 * time.Minute

	forgetHint = "; remove unused services with: bulkhead flows forget"
)

// ClusterLimits limits a graph that combines the edges of several nodes.
var ClusterLimits = flow.Limits{Edges: 262_144, PerClient: 16_384}

// ForgetEdges removes the edges and review decisions of a service or namespace from the whole cluster.
func (ob *Observer) ForgetEdges(ctx context.Context, r api.ForgetRequest) (out api.ForgetResult, err error) {
	if (r.Service == "") == (r.Namespace == "") || strings.Contains(r.Namespace, "/") || r.Service != "" && !strings.Contains(r.Service, "/") {
		return out, api.Errorf(api.BadRequest, "want either a service, as namespace/name, or a namespace")
	}
	scope := r.Service + r.Namespace
	ob.hooks.Cluster.Survey(ctx)
	for _, e := range ob.AllEdges().Edges() {
		if slices.Contains(archive.Scopes(e.Key), scope) {
			out.Edges++
		}
	}
	if out.Edges == 0 {
		return out, api.Errorf(api.NotFound, "no edges from or to %s are recorded; see: bulkhead graph", scope)
	}
	if r.DryRun {
		return out, nil
	}
	ob.Archive.Forget(scope)
	ob.ReviewNow()
	ob.audit.Record(ctx, "forget edges", api.AuditChange{Name: scope, Before: count.Of(out.Edges, "edge", "edges"), After: "forgotten"})
	stored := ob.storeLearned()
	ob.hooks.Cluster.OfferEdges(ctx)
	if !stored {
		return out, api.Errorf(api.Internal, "the edges are forgotten, but that is not stored yet; see: bulkhead status")
	}
	return out, nil
}

// ArchiveChanged schedules storing the archive, and applying the Forget calls that it received.
func (ob *Observer) ArchiveChanged() { ob.markDirty() }

// removeEdges removes edges from the local graph and baseline.
func (ob *Observer) removeEdges(match func(*flow.Edge) bool) {
	if removed := ob.Graph.Forget(match); len(removed) > 0 {
		ob.removeKnown(func(k flow.Known) bool { return removed[k.Key] })
		ob.log.Info("edges removed", "count", len(removed))
		ob.markDirty()
	}
}

func (ob *Observer) removeKnown(match func(flow.Known) bool) {
	if err := store.DeleteKnown(ob.store, ob.Baseline.Forget(match)); err != nil {
		ob.log.Warn("baseline entries not deleted", "err", err)
	}
}

// expire runs hourly. Open connections count as use of their edges; the next review removes the expired ones.
func (ob *Observer) expire() {
	ob.hooks.LearnOpen()
	ob.Archive.AddHour()
	superseded := archive.Superseded(ob.AllEdges().Edges(), ob.index.View())
	ob.removeEdges(superseded)
	ob.Archive.Remove(func(e *flow.Edge) bool { return superseded(e) || ob.Archive.Obsolete(e) })
	ob.markDirty()
}

// prune keeps uniquely named jobs from filling the graph, and evicted edges from filling the baseline.
func (ob *Observer) prune() {
	if max(ob.Graph.Stats().Edges, ob.Archive.Len()) < crowdedEdges {
		return
	}
	before, all := ob.now().Add(-pruneEvery), ob.AllEdges()
	if ob.Graph.Saturated() {
		ob.removeKnown(func(k flow.Known) bool {
			_, found := all.Edge(k.Key)
			_, fromNode := k.Client.NodeName()
			_, toNode := k.Server.NodeName()
			return !found && !fromNode && !toNode && k.At.Before(before)
		})
	}
	jobs := archive.OneOffs(all.Edges(), ob.index.View())
	match := func(e *flow.Edge) bool {
		return e.Decision.At.IsZero() && (jobs[e.Client.Service] || jobs[e.Server.Service])
	}
	ob.removeEdges(match)
	ob.Archive.Remove(match)
	ob.markDirty()
}

// capacityGaps describes the limits at which this node drops edges.
func (ob *Observer) capacityGaps() (out []string) {
	if ob.Graph.Saturated() || ob.Archive.Saturated() {
		out = append(out, "the graph is full, so edges are dropped"+forgetHint)
	}
	if full := ob.Graph.Full(); len(full) > 0 {
		out = append(out, fmt.Sprintf("%s has reached the limit of edges for one client, so its new edges are dropped%s", full[0], forgetHint))
	}
	return out
}
