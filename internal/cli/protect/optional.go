package protect

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
)

// takeOnly is a run that consists of the optional steps that the flags request.
func (r *run) takeOnly(ctx context.Context) error {
	if err := r.load(ctx, false); err != nil {
		return err
	}
	for _, id := range slices.Sorted(maps.Keys(r.Opts.Answers)) {
		if !r.IsForLookups(id) {
			r.Report.Ignoref("the answer to %s has no effect with --%s; give it in a run of its own", proposal.ShownID(id, r.Facts.Words.Name), r.Opts.Requested[0])
			delete(r.Opts.Answers, id)
		}
	}

	routes := r.Opts.Requested[0] == rollout.Routes
	r.changed = !routes // which need no measurement
	err := r.takeRequested(ctx)
	if err == nil && routes && r.Opts.Out == "" && len(r.Report.Steps) == 0 && r.flags.Yes {
		err = r.acceptRoutes(ctx)
	}
	r.conclude()
	return err
}

// takeRequested takes the optional steps that the flags request. They start from the result of the other steps.
func (r *run) takeRequested(ctx context.Context) error {
	var plan rollout.Plan
	for _, action := range r.Opts.Requested {
		part, _, err := r.planOptional(ctx, action)
		if err != nil {
			return err
		}
		plan.Add(part)
	}

	var unclosed error // a namespace that cannot be closed holds back no other step
	if r.Opts.Close {
		var part rollout.Plan
		part, unclosed = r.PlanClosing(ctx)
		plan.Add(part)
	}
	r.Report.Add(plan)
	return cmp.Or(r.take(ctx, plan.Steps), unclosed)
}

// planOptional plans an optional step. summary says in a few words why routes or a pruning need it.
func (r *run) planOptional(ctx context.Context, action rollout.Action) (plan rollout.Plan, summary string, err error) {
	if action == rollout.Routes {
		return r.planRoutes(ctx)
	}
	if err := r.remeasure(ctx); err != nil {
		return plan, "", err
	}
	var now rollout.Facts // earlier steps may have changed the policies
	if err := now.LoadPolicies(ctx, r.env.RawClient()); err != nil {
		return plan, "", err
	}

	if action == rollout.Prune {
		return r.planPruning(ctx, &now)
	}
	if action == rollout.CloseNode {
		plan, err = r.PlanCloseNode(ctx, &now)
		return plan, "", err
	}
	plan, err = r.planLookups(ctx, &now)
	return plan, "", err
}

// planLookups plans the lists of names, with the answers of a terminal.
func (r *run) planLookups(ctx context.Context, now *rollout.Facts) (rollout.Plan, error) {
	seen, err := r.env.RawClient().Lookups(ctx)
	if err != nil {
		return rollout.Plan{}, err
	}
	for {
		plan, err := r.PlanLookups(ctx, now, seen)
		if err != nil {
			return plan, err
		}
		typed := r.askQuestions(plan.Questions)
		if len(typed) == 0 {
			return plan, nil
		}
		maps.Copy(r.Opts.Answers, typed)
	}
}

// noteOutdated notes the routes that lack rules and the rules that nothing needs, with the commands that correct them.
func (r *run) noteOutdated(ctx context.Context) error {
	for _, action := range []rollout.Action{rollout.Routes, rollout.Prune} {
		if action == rollout.Routes && !r.Opts.Kubernetes {
			continue
		}
		plan, summary, err := r.planOptional(ctx, action)
		if err != nil {
			return err
		}
		steps := plan.Steps
		plan.Steps = nil
		r.Report.Add(plan.Optional())

		const note = "%s; to see the change: %s"
		switch {
		case len(steps) == 0:
		case action == rollout.Routes:
			allow := r.Facts.Suggest(advice.Allow, r.Opts.Scope.Flag("--routes").Out(r.Opts.Out))
			allow.Calls = r.deniedRoutes
			r.Report.Notef(note, summary, allow)
		case slices.ContainsFunc(steps, func(s *rollout.Step) bool { return s.EndsRefused }):
			r.Report.Notef(note, summary, r.PruneCommand())
		default:
			r.Report.Remark(nil, rollout.Sayf(note, summary, r.PruneCommand()))
		}
	}
	return nil
}
