package observe

import (
	"context"
	"fmt"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/version"
)

// ExportEdges returns the learned edges of the cluster as a file for another cluster.
func (ob *Observer) ExportEdges(ctx context.Context) (string, error) {
	ob.hooks.Cluster.Survey(ctx)
	ob.ReviewNow()
	var out strings.Builder
	err := flow.Export(&out, flow.ExportHeader{Program: version.Release(), Node: ob.cfg.Node, Exported: ob.now().UTC()}, ob.AllEdges().Edges())
	return out.String(), err
}

// ImportEdges adds the edges that another cluster learned to the graph and the baseline.
func (ob *Observer) ImportEdges(ctx context.Context, r api.ImportRequest) (api.ImportResult, error) {
	header, edges, err := flow.ReadExport(r.Name, []byte(r.Data))
	if err != nil {
		return api.ImportResult{}, api.Errorf(api.BadRequest, "%v; nothing was changed", err)
	}
	if ob.Readmit(edges) {
		defer ob.hooks.Cluster.OfferEdges(ctx)
	}
	added, refused := ob.Graph.Import(edges)
	ob.ReviewNow()
	now := ob.now()
	for i := range edges {
		if e, there := ob.Graph.Edge(edges[i].Key); there && e.Allowed() {
			ob.Baseline.Accept(e.Key, now)
		}
	}
	if !ob.storeLearned() {
		return api.ImportResult{}, api.Errorf(api.Internal, "the import is active but not stored yet; see bulkhead status")
	}
	ob.audit.Record(ctx, "import edges", api.AuditChange{Name: r.Name, After: fmt.Sprintf("%d edges of %s, %d of them new", len(edges), header.Node, added)})
	return api.ImportResult{Node: header.Node, Edges: len(edges), New: added, Refused: refused}, nil
}
