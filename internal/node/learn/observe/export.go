package observe

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/relocate"
	"github.com/bulkhead-firewall/bulkhead/internal/version"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// ExportEdges returns the learned edges of the cluster as a file for another cluster.
func (ob *Observer) ExportEdges(ctx context.Context) (string, error) {
	reports := ob.localServices(ob.index.View())
	for _, node := range ob.hooks.Cluster.Survey(ctx) {
		for _, r := range node.Services {
			r.addTo(reports)
		}
	}

	ob.ReviewNow()
	var out strings.Builder
	edges := ob.AllEdges().Edges()
	header := flow.ExportHeader{
		Program:  version.Release(),
		Node:     ob.cfg.Node,
		Exported: ob.now().UTC(),
		Services: ob.servicesOf(edges, reports),
	}
	err := flow.Export(&out, header, edges)
	return out.String(), err
}

// maxExportedServices limits the services in the header of an export, in bytes. Readers accept a line of 1 MiB.
const maxExportedServices = 900 << 10

// servicesOf describes the services at the ends of edges, so that another cluster can select them before they run.
func (ob *Observer) servicesOf(edges []flow.Edge, reports map[identity.Service]ServiceReport) *[]identity.Remembered {
	view := ob.index.View()
	declared := view.DeclaredPorts()
	stateful := map[identity.Service]bool{}
	for _, w := range view.Workloads {
		stateful[w.Service] = stateful[w.Service] || w.IsStateful()
	}

	out := []identity.Remembered{}
	listed := map[identity.Service]bool{}
	size := 0
	for i := range edges {
		for _, s := range []identity.Service{edges[i].Client.Service, edges[i].Server.Service} {
			r := ob.index.Remembered(s)
			if r == nil || listed[s] {
				continue
			}
			listed[s] = true
			exported := *r
			if stateful[s] {
				exported.Stateful = true
				exported.Declared = declared[s]
				exported.Listening = reports[s].Listening
			}
			exported.Resolvers = nil          // another cluster has its own
			text, _ := json.Marshal(exported) // strings and times always encode
			size += len(text) + 1
			if size > maxExportedServices {
				return &out
			}
			out = append(out, exported)
		}
	}
	return &out
}

// ImportEdges adds the edges that another cluster learned to the graph and the baseline.
func (ob *Observer) ImportEdges(ctx context.Context, r api.ImportRequest) (api.ImportResult, error) {
	header, edges, err := flow.ReadExport(r.Name, []byte(r.Data))
	if err != nil {
		return api.ImportResult{}, api.Errorf(api.BadRequest, "%v; nothing was changed", err)
	}
	var mapped relocate.Learned
	if r.Map != nil {
		if mapped, err = ob.mapEdges(*r.Map, header, edges); err != nil {
			return api.ImportResult{}, api.Errorf(api.BadRequest, "%s: %v; nothing was changed", r.Name, err)
		}
		edges = mapped.Edges
	}
	readmitted := ob.Readmit(edges)
	if readmitted {
		defer ob.hooks.Cluster.OfferEdges(ctx)
	}
	added, refused := ob.Graph.Import(edges)
	undecided := slices.DeleteFunc(slices.Clone(mapped.Shared), ob.isDecided)
	ob.Accept(ctx, 0, undecided)
	now := ob.now()
	for i := range edges {
		if e, found := ob.Graph.Edge(edges[i].Key); found && e.Allowed() {
			ob.Baseline.Accept(e.Key, now)
		}
	}
	stored := ob.storeLearned()
	if !stored {
		return api.ImportResult{}, api.Errorf(api.Internal, "the import is active but not stored yet; see bulkhead status")
	}
	summary := fmt.Sprintf("%d calls of %s, %d of them new", len(edges), header.Node, added)
	ob.audit.Record(ctx, "import edges", api.AuditChange{Name: r.Name, After: summary})
	return api.ImportResult{Node: header.Node, Edges: len(edges), New: added, Refused: refused, Mapped: ob.mappedRow(mapped)}, nil
}

func (ob *Observer) isDecided(k flow.Key) bool {
	e, _ := ob.Graph.Edge(k)
	return !e.Decision.At.IsZero()
}

// mapEdges maps the edges of an export, and remembers the labels that the new services will have.
func (ob *Observer) mapEdges(names relocate.Map, header flow.ExportHeader, edges []flow.Edge) (relocate.Learned, error) {
	exported := map[identity.Service]*identity.Remembered{}
	if header.Services != nil {
		for _, r := range *header.Services {
			exported[r.Service()] = &r
		}
	}
	describe := func(s identity.Service) *identity.Remembered { return cmp.Or(exported[s], ob.index.Remembered(s)) }
	mapped, err := names.Edges(edges, describe)
	for _, r := range mapped.Services {
		r.Last = ob.now()
		ob.index.Hear(r)
	}
	return mapped, err
}

func (ob *Observer) mappedRow(mapped relocate.Learned) *api.ImportMapped {
	if len(mapped.Targets) == 0 {
		return nil
	}
	out := &api.ImportMapped{Targets: mapped.Targets}
	isNew := map[identity.Service]bool{}
	for _, r := range mapped.Services {
		isNew[r.Service()] = true
		if r.Namespace != ob.cfg.Namespace && ob.hooks.Manifests.LacksNamespace(r.Namespace) {
			out.Notes = append(out.Notes, "the namespace "+r.Namespace+" does not exist; its calls apply once you create it")
		}
	}
	for _, k := range mapped.Shared {
		for _, s := range []identity.Service{k.Client.Service, k.Server.Service} {
			if !isNew[s] && len(ob.isolating(s)) > 0 {
				out.Shared = append(out.Shared, s.String())
			}
		}
	}
	out.Shared = slices.Compact(slices.Sorted(slices.Values(out.Shared)))
	out.Notes = slices.Compact(slices.Sorted(slices.Values(out.Notes)))
	return out
}

// isolating returns the policies that isolate a service in either direction.
func (ob *Observer) isolating(s identity.Service) []*policy.Policy {
	state := ob.desired.Snapshot()
	w := state.View.StandIn(s)
	return slices.Concat(state.Policies.Set.Selecting(w, policy.Ingress), state.Policies.Set.Selecting(w, policy.Egress))
}
