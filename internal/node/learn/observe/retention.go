package observe

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

// ForgetEdges removes the edges and review decisions of a service or namespace from the whole cluster.
func (ob *Observer) ForgetEdges(ctx context.Context, r api.ForgetRequest) (out api.ForgetResult, err error) {
	if !namesOneScope(r) {
		return out, api.Errorf(api.BadRequest, "want either a service, as namespace/name, or a namespace")
	}
	scope := r.Service + r.Namespace
	ob.hooks.Cluster.Survey(ctx)
	if err := ob.dataplane.ReadUsage(ctx); err != nil { // earlier calls must not be taken for new ones
		ob.log.Warn("counters not read", "err", err)
	}
	out.Edges = ob.CountEdges(scope)
	if out.Edges == 0 && !ob.hasStoppedService(scope) {
		return out, api.Errorf(api.NotFound, "no calls from or to %s are recorded; see: bulkhead graph", scope)
	}
	if r.DryRun {
		return out, nil
	}
	ob.Forget(scope)
	ob.ReviewNow()
	ob.audit.Record(ctx, "forget edges", api.AuditChange{
		Name:   scope,
		Before: count.Of(out.Edges, "call", "calls"),
		After:  "forgotten",
	})
	stored := ob.storeLearned()
	ob.hooks.Cluster.OfferEdges(ctx)
	if !stored {
		return out, api.Errorf(api.Internal, "the calls are forgotten, but that is not stored yet; see: bulkhead status")
	}
	return out, nil
}

// hasStoppedService reports whether forgetting a scope would make a service gone.
func (ob *Observer) hasStoppedService(scope string) bool {
	return slices.ContainsFunc(ob.services(ob.AllEdges().Edges()).All(), func(e *directory.Entry) bool {
		return e.Life == directory.BetweenRuns && (e.Service.Namespace == scope || e.Service.String() == scope)
	})
}

// routineRelearn reads the counters every second while forgotten edges may be in use, until ctx ends.
func (ob *Observer) routineRelearn(ctx context.Context) {
	_ = routine.Every(ctx, time.Second, func() {
		if ob.IsRelearning() {
			_ = ob.dataplane.ReadUsage(ctx) // the periodic reading reports errors
		}
	})
}

// namesOneScope reports whether a request names either a service, as namespace/name, or a namespace.
func namesOneScope(r api.ForgetRequest) bool {
	if r.Service != "" {
		return r.Namespace == "" && strings.Contains(r.Service, "/")
	}
	return r.Namespace != "" && !strings.Contains(r.Namespace, "/")
}

// expire runs hourly. Open connections count as use of their edges.
func (ob *Observer) expire() {
	ob.hooks.LearnOpen()
	ob.Expire()
}
