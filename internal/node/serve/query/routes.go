package query

import (
	"context"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
	"github.com/bulkhead-firewall/bulkhead/internal/model/patch"
	"github.com/bulkhead-firewall/bulkhead/internal/model/routes"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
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
	out.Controllers = table.Controllers()
	rows := newRouteRows(current, edges)
	for _, r := range table.Routes() {
		out.Routes = append(out.Routes, rows.route(&r))
	}
	return out, nil
}

// patchRoutes adds the rules for those calls of the current routes that are wanted.
func (q *Service) patchRoutes(ctx context.Context, b *patch.Builder, wanted []api.Connection) error {
	objects, err := q.Inventory.CurrentRoutes(ctx)
	if len(objects) == 0 {
		return err
	}
	for _, r := range routes.New(objects, b.Writer.View, q.Observer.Edges()).Routes() {
		for _, backend := range r.Backends {
			c := routeCall(&r, backend)
			name := api.Connection{Client: c.Client.String(), Server: c.Server.String(), Protocol: c.Protocol.String(), Port: c.Port}
			if r.HasClient() && slices.Contains(wanted, name) {
				b.Write(b.Writer.Allow, c)
			}
		}
	}
	return nil
}

func routeCall(r *routes.Route, b routes.Backend) permit.Call {
	return declared.OfRoute(r, b).Intent("Declared by the " + r.Object.String() + ".")
}

// routeRows converts routes for the API.
type routeRows struct {
	writer  *permit.Writer
	refused map[flow.Key]bool
}

func newRouteRows(current *state.State, edges []flow.Edge) *routeRows {
	rows := &routeRows{writer: permit.New(patch.Options(current, current.Policies.Time)), refused: map[flow.Key]bool{}}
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
	if !r.HasClient() {
		out.Note = r.UnknownController()
	} else {
		out.Controller = declared.OfRoute(r, routes.Backend{}).Name(r.Controller)
	}
	for _, b := range r.Backends {
		out.Backends = append(out.Backends, rows.backend(r, b))
	}
	return out
}

func (rows *routeRows) backend(r *routes.Route, b routes.Backend) api.RouteBackend {
	out := api.RouteBackend{Server: b.Server.Service.String(), Protocol: b.Protocol.String(), Port: b.Port}
	if !r.HasClient() {
		return out
	}
	out.Refused = r.Controller != nil && rows.refused[flow.Key{
		Client:   flow.End{Kind: identity.Pod, Service: r.Controller.Service},
		Server:   flow.End{Kind: identity.Pod, Service: b.Server.Service},
		Protocol: b.Protocol,
		Port:     b.Port,
	}]

	// While the port is unknown, only a permission for all ports allows the call.
	call := routeCall(r, b)
	if b.Port == 0 {
		call.Port, call.EndPort = 1, 65535
	}
	rules, err := routeRules(rows.writer.Fork(), call)
	out.Denied = err != nil || len(rules) > 0
	switch {
	case out.Denied && b.Port == 0:
		out.Obstacle = "the Service " + b.Service.String() + " or its pods do not exist yet; deploy them first"
	case err != nil:
		out.Obstacle = err.Error()
	default:
		out.Rules = rules
	}
	return out
}

// routeRules returns the rules that a call lacks, each in a copy of its policy that has no other rule.
func routeRules(w *permit.Writer, call permit.Call) (out []api.RouteRule, err error) {
	if err := w.Allow(call); err != nil {
		return nil, err
	}
	edits, err := w.Edits()
	for _, e := range edits {
		for _, d := range []policy.Direction{policy.Egress, policy.Ingress} {
			only := *e.After
			policytext.SetRules(&only, policy.Egress, nil)
			policytext.SetRules(&only, policy.Ingress, nil)
			policytext.SetRules(&only, d, e.Added(d))
			if len(only.Rules(d)) == 0 {
				continue
			}

			text, err := policy.MarshalShort(only)
			if err != nil {
				return nil, err
			}
			out = append(out, api.RouteRule{PolicyName: api.PolicyName(e.Key), Direction: d.String(), YAML: string(text)})
		}
	}
	return out, err
}
