package query

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/base/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/node/base/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/node/dataplane/sources"
	"github.com/bulkhead-firewall/bulkhead/internal/node/desired"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/simulate"
)

// Graph returns the learned edges and the running services.
func (q *Service) Graph(context.Context) (api.Graph, error) {
	state := q.desired.Snapshot()
	return q.graphOf(state.Policies.Set, state.Modes), nil
}

// graphOf returns the service graph evaluated against policies and modes.
func (q *Service) graphOf(set *policy.Set, m *desired.Modes) api.Graph {
	view := q.observer.ClusterView()
	nodes := map[string]*api.GraphNode{}
	service := func(s identity.Service) *api.GraphNode {
		if nodes[s.String()] == nil {
			nodes[s.String()] = &api.GraphNode{Name: s.String(), Kind: "service", Mode: m.Of(s).String()}
		}
		return nodes[s.String()]
	}
	for _, w := range view.Workloads {
		if len(w.Addrs) > 0 && !sources.IsSharedAddress(w) || w.Local {
			service(w.Service).Workloads++
		}
	}
	out := api.Graph{Nodes: []api.GraphNode{}, Edges: []api.Edge{}}
	judge := desired.World(view, set, m)
	for _, e := range q.observer.Edges() {
		for _, end := range []flow.End{e.Client, e.Server} {
			if end.Kind == identity.Pod {
				service(end.Service)
			} else if name := apirow.EndText(&e, end); nodes[name] == nil {
				nodes[name] = &api.GraphNode{Name: name, Kind: end.Kind.String()}
			}
		}
		row := apirow.Edge(&e)
		row.Verdict = verdictOf(&judge, view, &e)
		out.Edges = append(out.Edges, row)
	}
	for _, n := range nodes {
		out.Nodes = append(out.Nodes, *n)
	}
	slices.SortFunc(out.Nodes, func(a, b api.GraphNode) int { return cmp.Compare(a.Name, b.Name) })
	return out
}

// verdictOf returns the verdict of policies and modes on an edge.
func verdictOf(judge *simulate.World, view *identity.View, e *flow.Edge) string {
	seen := resolve.SeenEdge(view, e)
	d, outcome, ok := judge.Strictest(&seen)
	switch {
	case !ok:
		return ""
	case outcome == policy.Deny:
		return api.VerdictDeny
	case e.Waits():
		return api.VerdictHeld
	case d.Verdict == policy.Deny:
		return api.VerdictAlert
	case !d.Egress.Isolated && !d.Ingress.Isolated:
		return api.VerdictOpen
	}
	return api.VerdictAllow
}

// Generate returns policies that allow the learned edges.
func (q *Service) Generate(ctx context.Context, r api.GenerateRequest) (string, error) {
	o := flow.Options{Namespace: r.Namespace, Service: r.Service, Format: flow.Format(r.Format), OpenSilent: r.OpenSilent, ObservedOnly: r.ObservedOnly,
		Listening: map[identity.Service][]identity.ContainerPort{}}
	ev := q.observer.Evidence(ctx)
	o.LabelOrder, o.Nodes, o.Now = q.cfg.LabelOrder, q.cluster.Observers(), q.now()
	for s, report := range ev.Services {
		o.Listening[s] = report.Listening
	}
	for _, gap := range ev.Gaps {
		o.Notes = append(o.Notes, "Incomplete: "+gap+".")
	}
	if n := len(ev.Unseen); n > 0 && o.Service+o.Namespace == "" {
		o.Notes = append(o.Notes, fmt.Sprintf("Declared but not seen, and not allowed: %d, see bulkhead review.", n))
	}
	suggestions := flow.Suggest(ev.Edges, ev.View, o)
	if err := q.mentionGrants(suggestions); err != nil {
		return "", err
	}
	text, err := flow.Render(suggestions)
	return string(text), err
}

// GraphAt returns the graph as it was at a time, evaluated against the policies and modes of that time. Its notes
// name the history that is no longer available.
func (q *Service) GraphAt(_ context.Context, at time.Time) (api.Graph, error) {
	then, err := q.desired.StateAt(at)
	if err != nil {
		return api.Graph{}, err
	}
	out := q.graphOf(then.Rules.Set, then.Modes)
	out.Edges = slices.DeleteFunc(out.Edges, func(e api.Edge) bool { return e.First.After(at) })
	out.Generation, out.Notes = &then.Generation, then.Notes
	return out, nil
}
