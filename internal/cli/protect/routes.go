package protect

import (
	"context"
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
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

// planRoutes returns the step that adds the rules that the routes lack, at both ends.
func (r *run) planRoutes(ctx context.Context) (plan rollout.Plan, summary string, err error) {
	calls, notes, err := r.routeCalls(ctx)
	if err != nil {
		return plan, "", err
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
			r.deniedRoutes = append(r.deniedRoutes, advice.Call{Client: call.Client, Server: call.Server, Protocol: call.Protocol, Port: call.Port})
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
	for _, text := range notes {
		plan.Waitf("", "%s", text)
	}
	if len(intent.Routes) == 0 {
		return plan, "", nil
	}

	docs, p, err := r.Patch(ctx, &plan, intent)
	for _, text := range p.Obstacles {
		plan.Waitf("", "%s", quote.Text(text))
	}
	if len(docs) == 0 && len(p.Obstacles) == 0 {
		plan.Waitf("", "the rules for the routes are written, but not active yet")
	}
	if len(docs) == 0 {
		return plan, "", err
	}
	step.SetChange(rollout.Change{Docs: docs})
	step.Change.Accepts, err = r.unseenCalls(ctx, calls)
	plan.Steps = append(plan.Steps, step)
	return plan, "policies deny " + cli.Plural(len(step.Rules), "backend of a route", "backends of routes"), err
}

// unseenCalls returns the calls of routes that were not seen yet. Once they are accepted, they block no service and enter
// the policies that are generated later.
func (r *run) unseenCalls(ctx context.Context, calls []routeCall) (out []api.Connection, err error) {
	review, err := r.env.RawClient().Review(ctx)
	for _, d := range review.Unseen {
		if hasCall(calls, api.Edge{Client: d.Client, Server: d.Server, Protocol: d.Protocol, Port: d.Port}) {
			out = append(out, api.Connection{Client: d.Client, Server: d.Server, Protocol: d.Protocol, Port: d.Port})
		}
	}
	return out, err
}

// acceptRoutes accepts the unseen calls of routes that need no rule.
func (r *run) acceptRoutes(ctx context.Context) error {
	calls, _, err := r.routeCalls(ctx)
	if err != nil {
		return err
	}
	var c rollout.Change
	if c.Accepts, err = r.unseenCalls(ctx, calls); len(c.Accepts) == 0 {
		return err
	}
	if _, err = r.env.Apply(ctx, c.Request()); err == nil {
		r.noteAccepted(ctx, c.Accepts)
	}
	return err
}

// noteAccepted adds accepted calls to the result, each with the command that revokes it.
func (r *run) noteAccepted(ctx context.Context, calls []api.Connection) {
	for i, revoking := range r.Rejecting(ctx, calls...) {
		c := calls[i]
		s := rollout.Sayf("%s", r.edgeText(api.Edge{Client: c.Client, Server: c.Server, Protocol: c.Protocol, Port: c.Port}))
		if revoking.Command != "" {
			s = rollout.Sayf("%s; to revoke it: %s", s, revoking)
		}
		r.accepts = append(r.accepts, r.invoked(s))
	}
}
