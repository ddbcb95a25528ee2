package protect

import (
	"context"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
)

// offer is an optional step that adapts active policies to what has changed. It needs a decision, so --yes alone does not
// take it. On a terminal, the user is asked. A script selects it with a flag, and the run then takes only this step.
type offer struct {
	flag string
	// plan returns no step if there is nothing to edit. summary says in a few words why the steps are needed.
	plan func(*run, context.Context, *rollout.Facts) (_ rollout.Plan, summary string, err error)
}

var offers = map[rollout.Action]offer{
	rollout.Routes:          {"--routes", (*run).planRoutes},
	rollout.Prune:           {"--prune", (*run).planPruning},
	rollout.RestrictLookups: {"--lookups", (*run).planLookups},
	rollout.CloseNode:       {closeNodeFlag, (*run).planCloseNode},
}

// onlyReports reports whether an action is the first of two for one offer.
func onlyReports(a rollout.Action) bool { return a == rollout.TryLookups || a == rollout.TryNode }

// makeOffers offers each step after the others, or notes its command if the user cannot be asked.
func (r *run) makeOffers(ctx context.Context) error {
	for _, action := range []rollout.Action{rollout.Routes, rollout.Prune, rollout.RestrictLookups, rollout.CloseNode} {
		if action == rollout.Routes && !r.Opts.Kubernetes {
			continue
		}
		plan, summary, err := r.planOffer(ctx, action)
		if err != nil {
			return err
		}
		steps := plan.Steps
		plan.Steps = nil
		r.Report.Add(plan.Optional())
		if r.terminal == nil && len(steps) > 0 {
			note := terminal.Textf("%s; to see the step: %s", summary, terminal.Verbatim(r.offerCommand(action)))
			endsRefused := slices.ContainsFunc(steps, func(s *rollout.Step) bool { return s.EndsRefused })
			if action == rollout.Routes || endsRefused { // an outage, or an opening
				r.Report.Notef("%s", note)
			} else {
				r.Report.Remark(nil, note)
			}
			continue
		}

		for _, step := range steps {
			err := r.take(ctx, step, false)
			if step.State != rollout.Planned || step.Patch != "" { // a declined offer leaves nothing to do
				r.Report.Steps = append(r.Report.Steps, step)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// planOffer reads the policies again, because earlier steps may have changed them.
func (r *run) planOffer(ctx context.Context, action rollout.Action) (rollout.Plan, string, error) {
	if err := r.remeasure(ctx); err != nil {
		return rollout.Plan{}, "", err
	}
	var now rollout.Facts
	if err := now.LoadPolicies(ctx, r.env.RawClient()); err != nil { // unfiltered, because a route may lead to other namespaces
		return rollout.Plan{}, "", err
	}
	return offers[action].plan(r, ctx, &now)
}

func (r *run) offerCommand(action rollout.Action) string {
	if action == rollout.Prune {
		return r.PruneCommand().String()
	}
	c := r.Opts.Scope.Flag(offers[action].flag)
	if (r.Opts.Only == rollout.RestrictLookups || r.Opts.Only == rollout.CloseNode) && len(r.Opts.Accept) > 0 {
		c = c.Option("--accept", strings.Join(r.Opts.Accept, ","))
	}
	for _, q := range r.Report.Questions {
		if r.Opts.Only == rollout.RestrictLookups && q.Answer != "" {
			c = c.Option("--answer", q.ID+"="+q.Answer)
		}
	}
	return c.Out(r.Opts.Out).String()
}

// takeOnly is a run that consists of the offered steps that the options name.
func (r *run) takeOnly(ctx context.Context) error {
	if err := r.load(ctx, false); err != nil {
		return err
	}
	for _, answer := range r.Opts.Answers.List() {
		if r.Opts.Only == rollout.RestrictLookups && rollout.IsLookupsQuestion(answer) {
			continue
		}
		r.Report.Ignoref("the answer %s has no effect with %s; give it in a run of its own", quote.Text(answer), offers[r.Opts.Only].flag)
	}
	r.changed = r.Opts.Only != rollout.Routes // which needs no measurement
	plan, _, err := r.planOffer(ctx, r.Opts.Only)
	if err != nil {
		return err
	}
	r.Report.Add(plan)

	r.Report.Done = true
	for _, step := range plan.Steps {
		if err := r.take(ctx, step, true); err != nil {
			return err
		}
		switch {
		case !slices.Contains(r.Report.Steps, step): // it is held back
		case step.State == rollout.Planned && step.Patch == "" && r.terminal == nil:
			r.Report.Next = r.offerCommand(r.Opts.Only) + " --yes"
		case onlyReports(step.Action): // the promotion remains
			r.Report.Next = r.offerCommand(r.Opts.Only)
		}
		r.Report.Done = r.Report.Done && step.Taken() && !onlyReports(step.Action)
	}

	// Without a step, the user was not asked.
	if r.Opts.Only == rollout.Routes && r.Opts.Out == "" && len(plan.Steps) == 0 && r.Opts.Yes {
		err = r.acceptRoutes(ctx)
	}
	r.Report.Done = r.Report.Done && len(r.Report.Waits) == 0
	return err
}

func policyNames(docs []rollout.Document) string {
	var names []string
	for _, d := range docs {
		names = append(names, d.Key.String())
	}
	return rollout.List(names)
}
