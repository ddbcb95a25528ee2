package protect

import (
	"context"
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// routeCall is a call from the controller of a route to one of its backends.
type routeCall struct {
	api.Edge
	route   string // its kind and name
	backend api.RouteBackend
}

func hasCall(calls []routeCall, e api.Edge) bool {
	return slices.ContainsFunc(calls, func(c routeCall) bool { return rollout.SameEdge(c.Edge, e) })
}

// routeCalls returns the calls of the routes that concern the run, except those that were refused, and notes on the
// routes that could not be checked.
func (r *run) routeCalls(ctx context.Context) (calls []routeCall, notes []string, err error) {
	list, err := r.env.RawClient().Routes(ctx)
	if api.HasCode(err, api.NotFound) {
		return nil, []string{"routes were not checked, because the daemons are older than this program"}, nil
	}
	notes = list.Notes
	for _, route := range list.Routes {
		for _, b := range route.Backends {
			e := api.Edge{Client: route.Controller, Server: b.Server, Protocol: b.Protocol, Port: b.Port}
			concernsRun := route.Namespace == r.Opts.Namespace || r.Opts.Selects(e.Server) || r.Opts.Selects(e.Client)
			if b.Refused || !concernsRun {
				continue
			}
			if route.Controller == "" { // without a client, there is no call to check
				notes = append(notes, quote.Text(route.Note))
			} else if !hasCall(calls, e) {
				calls = append(calls, routeCall{Edge: e, route: route.Kind + " " + route.Namespace + "/" + route.Name, backend: b})
			}
		}
	}
	slices.Sort(notes)
	return calls, slices.Compact(notes), err
}

// routesStep adds the rules that the routes lack, at both ends.
func (r *run) routesStep(ctx context.Context, _ []rollout.ActivePolicy) (*rollout.Step, string, error) {
	calls, notes, err := r.routeCalls(ctx)
	if err != nil {
		return nil, "", err
	}
	step := &rollout.Step{Action: rollout.Routes, State: rollout.Planned}
	var intent api.PatchRequest
	for _, call := range calls {
		if call.backend.Obstacle != "" {
			notes = append(notes, quote.Text(fmt.Sprintf("policies deny the %s: %s", call.route, call.backend.Obstacle)))
		}
		if call.backend.Denied && call.backend.Obstacle == "" {
			intent.Routes = append(intent.Routes,
				api.Connection{Client: call.Client, Server: call.Server, Protocol: call.Protocol, Port: call.Port})
			step.Rules = append(step.Rules, api.ProposedRule{
				Service:   call.Server,
				Direction: policy.Ingress.String(),
				Basis:     api.BasisAccepted,
				Reason:    "route",
				Text:      "Declared by the " + call.route + ".",
				Peer:      call.Client,
				Ports:     []string{cli.PortOf(call.Protocol, call.Port)},
			})
		}
	}
	r.Report.Notes = append(r.Report.Notes, notes...)
	if r.Opts.Only == rollout.Routes && len(notes) > 0 {
		r.Undecided = true
	}
	if len(intent.Routes) == 0 {
		return nil, "", nil
	}

	docs, p, err := r.Patch(ctx, intent)
	r.Undecided = r.Undecided || (r.Opts.Only == rollout.Routes && (len(p.Obstacles) > 0 || len(docs) == 0))
	if len(docs) == 0 {
		return nil, "", err
	}
	step.SetChange(rollout.Change{Docs: docs})
	return step, "policies deny " + cli.Plural(len(step.Rules), "backend of a route", "backends of routes"), nil
}

// acceptRoutes accepts the calls of routes that were not seen yet, so that they block no service and enter the policies
// that are generated later.
func (r *run) acceptRoutes(ctx context.Context) error {
	calls, _, err := r.routeCalls(ctx)
	if err != nil {
		return err
	}
	review, err := r.env.RawClient().Review(ctx)
	if err != nil {
		return err
	}
	for _, d := range review.Unseen {
		e := api.Edge{Client: d.Client, Server: d.Server, Protocol: d.Protocol, Port: d.Port}
		if !hasCall(calls, e) {
			continue
		}
		request := api.ReviewRequest{Decision: "accept", Client: e.Client, Server: e.Server, Protocol: e.Protocol, Port: e.Port}
		if _, err := r.client.Decide(ctx, request); err != nil && !api.HasCode(err, api.NotFound) { // it may have traffic by now
			return err
		}
		deny := command.Deny(rollout.CallOf(e)).Out(r.Opts.Out)
		r.printf("accepted  %s; to revoke it: %s\n", quote.Text(rollout.EdgeText(e)), deny)
	}
	return nil
}
