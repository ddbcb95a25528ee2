package relocate

import (
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
)

// Learned is a mapped set of edges.
type Learned struct {
	Edges    []flow.Edge
	Services []identity.Remembered // the new services, with the labels that their workloads will have
	Shared   []flow.Key            // the allowed edges between a new service and a shared one
	Targets  []string              // the new namespaces and projects, sorted
}

// Edges returns the edges of the source environment as edges of the target environment. It omits edges that already have
// an end in the target, so that no edge connects the two environments. describe returns what is known of a service, or nil.
func (m Map) Edges(edges []flow.Edge, describe func(identity.Service) *identity.Remembered) (Learned, error) {
	projectOf := func(s identity.Service) string {
		if r := describe(s); r != nil {
			return directory.Project(r.Labels)
		}
		return ""
	}
	input := newInputNames()
	for i := range edges {
		for _, end := range []flow.End{edges[i].Client, edges[i].Server} {
			if end.Kind == identity.Pod {
				input.add(end.Service.Namespace, projectOf(end.Service))
			}
		}
	}
	names, err := m.resolve(input)
	if err != nil || len(names.namespaces)+len(names.projects) == 0 {
		return Learned{Edges: edges}, err
	}
	x := edgeMapper{
		mapper:    names,
		describe:  describe,
		projectOf: projectOf,
		services:  map[identity.Service]bool{},
	}
	x.out.Targets = slices.Compact(slices.Sorted(maps.Values(m)))
	for _, e := range edges {
		x.add(e)
	}
	return x.out, nil
}

type edgeMapper struct {
	*mapper
	describe  func(identity.Service) *identity.Remembered
	projectOf func(identity.Service) string
	services  map[identity.Service]bool // the services that were already added to out.Services
	out       Learned
}

// add maps an edge that has an end in the source. It drops the workloads and Service addresses of an end that moves.
func (x *edgeMapper) add(e flow.Edge) {
	if x.inTarget(e.Client) || x.inTarget(e.Server) {
		return
	}
	client := x.end(e.Client)
	server := x.end(e.Server)
	clientMoved := client != e.Client
	serverMoved := server != e.Server
	if !clientMoved && !serverMoved {
		return
	}

	// The target has had no denials. An edge that only mode alert lets pass still needs its decision there.
	switch {
	case e.Allowed():
		e.AtClient = asAllowed(e.AtClient)
		e.AtServer = asAllowed(e.AtServer)
	case e.Denied() > 0 && e.Passed() == 0:
		return
	default:
		e.AtClient.Denied = 0
		e.AtServer.Denied = 0
	}

	sharedClient := !clientMoved && client.Kind == identity.Pod
	sharedServer := !serverMoved && server.Kind == identity.Pod
	if clientMoved {
		e.Clients = flow.Earliest[flow.Member]{More: e.Clients.More}
	}
	if serverMoved {
		e.Servers = flow.Earliest[flow.Member]{More: e.Servers.More}
		e.VIPs = flow.Earliest[flow.Dialled]{}
	}
	e.Client = client
	e.Server = server
	x.out.Edges = append(x.out.Edges, e)
	if (sharedClient || sharedServer) && e.Allowed() {
		x.out.Shared = append(x.out.Shared, e.Key)
	}
}

// asAllowed counts the denied connections of an edge that was learned or accepted as allowed ones.
func asAllowed(t flow.Tally) flow.Tally {
	t.Allowed += t.Denied + t.WouldDeny
	t.Denied = 0
	t.WouldDeny = 0
	return t
}

func (x *edgeMapper) inTarget(end flow.End) bool {
	return end.Kind == identity.Pod &&
		(slices.Contains(x.out.Targets, end.Service.Namespace) || slices.Contains(x.out.Targets, x.projectOf(end.Service)))
}

// end maps one end of an edge, and records a new service in the output.
func (x *edgeMapper) end(end flow.End) flow.End {
	if namespace, name, _ := strings.Cut(end.Name, "/"); end.Kind == identity.VIP && x.namespaces[namespace] != "" {
		end.Name = x.namespaces[namespace] + "/" + name
	}
	if end.Kind != identity.Pod {
		return end
	}
	old := end.Service
	if to := x.namespaces[old.Namespace]; to != "" {
		end.Service.Namespace = to
	} else if x.projects[x.projectOf(old)] != "" {
		end.Service.Name, _ = x.prefixed(old.Name)
	}
	if r := x.describe(old); r != nil && end.Service != old && !x.services[end.Service] {
		x.services[end.Service] = true
		x.out.Services = append(x.out.Services, x.service(*r, end.Service))
	}
	return end
}

func (x *edgeMapper) service(r identity.Remembered, name identity.Service) identity.Remembered {
	r.Namespace = name.Namespace
	r.Name = name.Name
	r.Labels = maps.Clone(r.Labels)
	for key, value := range r.Labels {
		r.Labels[key] = x.label(key, value)
	}
	return r
}
