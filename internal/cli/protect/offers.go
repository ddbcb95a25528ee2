package protect

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
)

// offer is an optional step that adapts active policies to what has changed. It needs a decision, so --yes alone does not
// take it. On a terminal, the user is asked. A script selects it with a flag, and the run then takes only this step.
type offer struct {
	flag string
	// plan returns nil if there is nothing to edit. summary says in a few words why the step is needed.
	plan func(*run, context.Context, []rollout.ActivePolicy) (step *rollout.Step, summary string, err error)
}

var offers = map[rollout.Action]offer{
	rollout.Routes:          {"--routes", (*run).routesStep},
	rollout.Prune:           {"--prune", (*run).pruneStep},
	rollout.RestrictLookups: {"--lookups", (*run).lookupStep},
}

// makeOffers offers each step after the others, or notes its command if the user cannot be asked.
func (r *run) makeOffers(ctx context.Context) error {
	for _, action := range []rollout.Action{rollout.Routes, rollout.Prune, rollout.RestrictLookups} {
		if action == rollout.Routes && !r.Opts.Kubernetes {
			continue
		}
		step, summary, err := r.planOffer(ctx, action)
		switch {
		case err != nil:
			return err
		case step == nil: // no policy needs this edit
		case r.terminal == nil:
			r.Notef("%s; to see the step: %s", summary, r.offerCommand(action))
		default:
			if err := r.take(ctx, step); err != nil {
				return err
			}
			if step.State != rollout.Planned { // a declined offer leaves nothing to do
				r.Report.Steps = append(r.Report.Steps, step)
			}
		}
	}
	return nil
}

// planOffer reads the policies again, because earlier steps may have changed them.
func (r *run) planOffer(ctx context.Context, action rollout.Action) (*rollout.Step, string, error) {
	if err := r.remeasure(ctx); err != nil {
		return nil, "", err
	}
	var now rollout.Facts
	if err := now.LoadPolicies(ctx, r.env.RawClient()); err != nil { // unfiltered, because a route may lead to other namespaces
		return nil, "", err
	}
	return offers[action].plan(r, ctx, now.Policies)
}

func (r *run) offerCommand(action rollout.Action) string {
	if action == rollout.Prune {
		return r.PruneCommand().String()
	}
	c := r.Opts.Scope.Flag(offers[action].flag)
	if r.Opts.Only == rollout.RestrictLookups && len(r.Opts.Accept) > 0 {
		c = c.Option("--accept", strings.Join(r.Opts.Accept, ","))
	}
	return c.Out(r.Opts.Out).String()
}

// takeOnly is a run that consists of the offered step that the options name.
func (r *run) takeOnly(ctx context.Context) error {
	r.Facts = &rollout.Facts{}
	r.Report = &rollout.Report{Services: []*rollout.Service{}, Steps: []*rollout.Step{}}
	if r.Opts.Only != rollout.Routes {
		var err error
		if r.Facts, err = rollout.Load(ctx, r.client); err != nil {
			return err
		}
		if err := r.Measure(ctx); err != nil {
			return err
		}
	}
	step, _, err := r.planOffer(ctx, r.Opts.Only)
	if err != nil {
		return err
	}
	if step != nil {
		r.Report.Steps = append(r.Report.Steps, step)
		if err := r.take(ctx, step); err != nil {
			return err
		}
	}
	taken := step == nil || step.State == rollout.Applied
	consented := step != nil || r.Opts.Yes // without a step, the user was not asked
	appliesRoutes := r.Opts.Only == rollout.Routes && r.Opts.Out == ""
	if taken && consented && appliesRoutes {
		if err := r.acceptRoutes(ctx); err != nil {
			return err
		}
	}
	r.Report.Done = taken && !r.Undecided
	if step != nil && step.Action == rollout.TryLookups { // the promotion remains
		r.Report.Done = false
		r.Report.Next = r.offerCommand(r.Opts.Only)
	}
	if step != nil && step.State == rollout.Planned && r.terminal == nil {
		r.Report.Next = r.offerCommand(r.Opts.Only) + " --yes"
	}
	r.adaptCommands()
	return r.env.Print(r.Report, r.printOnly)
}

func (r *run) printOnly() {
	for _, note := range slices.Compact(r.Report.Notes) {
		fmt.Fprintf(r.env.Out, "note: %s\n", note)
	}
	if r.Report.Done && len(r.Report.Steps) == 0 {
		fmt.Fprintln(r.env.Out, "no policy needs a change")
	}
	if r.Report.Next != "" {
		fmt.Fprintf(r.env.Out, "next: %s\n", r.Report.Next)
	}
}

func policyNames(docs []rollout.Document) string {
	var names []string
	for _, d := range docs {
		names = append(names, d.Key.String())
	}
	return rollout.List(names)
}
