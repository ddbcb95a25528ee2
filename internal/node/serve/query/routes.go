package query

import (
	"context"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/routes"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/allow"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Routes evaluates the calls that the current routes declare, and writes the rules that they lack. It changes nothing.
func (q *Service) Routes(ctx context.Context) (api.Routes, error) {
	out := api.Routes{Routes: []api.Route{}, Controllers: map[string]string{}}
	objects, err := q.Inventory.CurrentRoutes(ctx)
	if err != nil {
		out.Notes = append(out.Notes, "routes were not checked: "+err.Error())
	}
	if len(objects) == 0 {
		return out, nil
	}
	current := q.Desired.Snapshot()
	edges := q.Observer.Edges()
	table := routes.New(objects, current.View, edges)
	for parent, controller := range table.Controllers() {
		out.Controllers[parent] = controller.String()
	}
	rows := newRouteRows(current, edges, q.Config.LabelOrder)
	for _, r := range table.Routes() {
		out.Routes = append(out.Routes, rows.route(&r))
	}
	return out, nil
}

// routeRows converts routes for the API.
type routeRows struct {
	allow.Planner
	refused map[flow.Key]bool
}

func newRouteRows(current *state.State, edges []flow.Edge, labelOrder []string) *routeRows {
	inFile := func(p *policy.Policy) bool {
		from := current.Policies.ByRef[state.PolicyRefOf(p)].From
		return from != state.SourceAPI && from != state.SourceKubernetes
	}
	rows := &routeRows{
		Planner: allow.Planner{Set: current.Policies.Set, View: current.View, LabelOrder: labelOrder, Fixed: inFile},
		refused: map[flow.Key]bool{},
	}
	for i := range edges {
		if edges[i].Refused() {
			rows.refused[edges[i].Key] = true
		}
	}
	return rows
}

func (rows *routeRows) route(r *routes.Route) api.Route {
	out := api.Route{
		Kind:      r.Kind,
		Namespace: r.Metadata.Namespace,
		Name:      r.Metadata.Name,
		Parent:    r.Parent,
		Backends:  []api.RouteBackend{},
	}
	if r.Controller == nil {
		out.Note = r.UnknownController()
	} else {
		out.Controller = r.Controller.Service.String()
	}
	for _, b := range r.Backends {
		out.Backends = append(out.Backends, rows.backend(r, b))
	}
	return out
}

func (rows *routeRows) backend(r *routes.Route, b routes.Backend) api.RouteBackend {
	out := api.RouteBackend{Server: b.Server.Service.String(), Protocol: b.Protocol.String(), Port: b.Port}
	if r.Controller == nil {
		return out
	}
	call := allow.Call{Client: r.Controller, Server: b.Server, Protocol: b.Protocol, Port: b.Port}
	out.Refused = rows.refused[flow.Key{
		Client:   flow.End{Kind: identity.Pod, Service: call.Client.Service},
		Server:   flow.End{Kind: identity.Pod, Service: call.Server.Service},
		Protocol: b.Protocol,
		Port:     b.Port,
	}]
	out.Denied = rows.Set.Evaluate(rows.View, call.Connection()).Verdict == policy.Deny
	if !out.Denied {
		return out
	}
	if b.Port == 0 {
		out.Obstacle = "the Service " + b.Service.String() + " or its pods do not exist yet; deploy them first"
		return out
	}
	edits, err := rows.Edits(call, "Declared by the "+r.Object.String()+".")
	if err != nil {
		out.Obstacle = err.Error()
	}
	for _, e := range edits {
		out.Rules = append(out.Rules, api.RouteRule{PolicyName: api.PolicyName(e.Key), Direction: e.Direction, YAML: e.YAML})
	}
	return out
}
