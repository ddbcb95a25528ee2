package query

import (
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact/declared"
	"github.com/bulkhead-firewall/bulkhead/internal/node/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/observe"
)

// PreviewNamespace evaluates a plan for the edges that have an end in a namespace, or for all edges if that is empty.
// The plan must change only that namespace. Without evidence, the result lists no risks.
func (q *Service) PreviewNamespace(p *desired.Plan, namespace string, ev *observe.Evidence) api.Preview {
	unrelated := func(client, server string) bool {
		return namespace != "" && !strings.HasPrefix(client, namespace+"/") && !strings.HasPrefix(server, namespace+"/")
	}
	unrelatedEdge := func(e flow.Edge) bool {
		return namespace != "" && e.Client.Service.Namespace != namespace && e.Server.Service.Namespace != namespace
	}
	view := q.observer.ClusterView()
	now, next := desired.World(view, p.Before.Set, p.ModesBefore), desired.World(view, p.After.Set, p.Modes)
	out := impact.Compare(view, slices.DeleteFunc(q.observer.Edges(), unrelatedEdge), now, next, nil)
	out.Breaks = append(out.Breaks, slices.DeleteFunc(q.droppedFrames(view, p), func(r api.PreviewRow) bool { return unrelated(r.Client, r.Server) })...)
	out.Warnings, out.Opened = q.desired.Unisolated(p)
	if ev != nil {
		out.Risks = risks(p, &observe.Evidence{
			View:   ev.View,
			Edges:  slices.DeleteFunc(slices.Clone(ev.Edges), unrelatedEdge),
			Unseen: slices.DeleteFunc(slices.Clone(ev.Unseen), func(d declared.Dependency) bool { return unrelatedEdge(flow.Edge{Key: d.Key}) }),
		})
	}
	return out
}
