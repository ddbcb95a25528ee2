package query

import (
	"context"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/sources"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
)

// Graph returns the learned edges and the running services. With a scope, it returns only the edges that the nodes in
// it have counted themselves.
func (q *Service) Graph(ctx context.Context) (api.Graph, error) {
	var edges []flow.Edge
	var err error
	if _, scoped := api.ScopeOf(ctx); scoped {
		edges, err = q.currentEdges(ctx)
	} else {
		edges = q.Observer.CurrentEdges()
	}
	table, missing := q.Protection.All(ctx)
	g := q.graphOf(edges, table.State)
	markProtection(&g, table, missing)
	return g, err
}

// graphOf returns the service graph evaluated against a state.
func (q *Service) graphOf(edges []flow.Edge, s *desired.Snapshot) api.Graph {
	view := q.Index.View()
	running := map[identity.Service]int{}
	for _, w := range view.Workloads {
		if w.Local || (w.IsRunning() && !sources.IsSharedAddress(w)) {
			running[w.Service]++
		}
	}
	world := s.At(view).BriefWorld()
	out := impact.Graph(edges, running, s.Modes.Of, func(e *flow.Edge) string { return impact.Verdict(&world, view, e) })
	markHosts(out.Nodes, view)
	markDisplayNames(out.Nodes, view)
	markLookups(out.Nodes, s.At(view))
	return out
}

// markHosts names the cluster nodes behind host-network services, and behind addresses that were recorded before their
// node was known.
func markHosts(nodes []api.GraphNode, view *identity.View) {
	hosts := map[string][]string{}
	for _, w := range view.Workloads {
		if w.HostNetwork && len(w.Addrs) > 0 {
			hosts[w.Service.String()] = append(hosts[w.Service.String()], w.Node)
		}
	}
	for i := range nodes {
		n := &nodes[i]
		names := hosts[n.Name]
		allOnHostNetwork := len(names) > 0 && len(names) >= n.Workloads
		if allOnHostNetwork {
			slices.Sort(names)
			names = slices.Compact(names)
			n.HostNetwork = true
			n.Nodes = &names
			continue
		}
		addr, err := netip.ParseAddr(n.Name)
		if err != nil || !addr.IsGlobalUnicast() {
			continue
		}
		if node := view.NodeAt(addr); node != "" {
			n.Nodes = &[]string{node}
		}
	}
}

func markDisplayNames(nodes []api.GraphNode, view *identity.View) {
	words := directory.WordsOf(view)
	for i, n := range nodes {
		nodes[i].DisplayName = apirow.IfOther(words.End(n.Name), n.Name)
	}
}
