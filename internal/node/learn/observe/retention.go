package observe

import (
	"context"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

// ForgetEdges removes the edges and review decisions of a service or namespace from the whole cluster.
func (ob *Observer) ForgetEdges(ctx context.Context, r api.ForgetRequest) (out api.ForgetResult, err error) {
	if !namesOneScope(r) {
		return out, api.Errorf(api.BadRequest, "want either a service, as namespace/name, or a namespace")
	}
	scope := r.Service + r.Namespace
	ob.hooks.Cluster.Survey(ctx)
	out.Edges = ob.CountEdges(scope)
	if out.Edges == 0 {
		return out, api.Errorf(api.NotFound, "no edges from or to %s are recorded; see: bulkhead graph", scope)
	}
	if r.DryRun {
		return out, nil
	}
	ob.Forget(scope)
	ob.ReviewNow()
	ob.audit.Record(ctx, "forget edges", api.AuditChange{
		Name:   scope,
		Before: count.Of(out.Edges, "edge", "edges"),
		After:  "forgotten",
	})
	stored := ob.storeLearned()
	ob.hooks.Cluster.OfferEdges(ctx)
	if !stored {
		return out, api.Errorf(api.Internal, "the edges are forgotten, but that is not stored yet; see: bulkhead status")
	}
	return out, nil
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
