package protect

import (
	"context"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// planLookups plans the restriction of DNS lookups. Only a run that asks for it explains why services are left out.
func (r *run) planLookups(ctx context.Context, now *rollout.Facts) (plan rollout.Plan, summary string, err error) {
	asked := r.Opts.Only == rollout.RestrictLookups
	seen, err := r.env.RawClient().Lookups(ctx)
	if err != nil && !asked {
		return plan, "", nil // an older daemon, or a role without access to it, must not fail the other steps
	}
	if err == nil {
		plan, err = r.PlanLookups(ctx, now, seen)
	}
	if !asked {
		questions := plan.Questions
		plan = rollout.Plan{Steps: plan.Steps}
		if len(questions) > 0 {
			services := cli.Names(questions, func(q api.Question) string { return r.env.Show(q.Service) })
			plan.Remarkf(nil, "DNS stays open for %s until a question about its names is answered: %s",
				rollout.List(services), r.Opts.Scope.Flag("--lookups").Out(r.Opts.Out))
		}
	}
	if len(plan.Steps) > 0 {
		open, reported := slices.Clone(plan.Steps[0].Services), r.Report.Names()
		for _, row := range seen.Services { // also those that cannot take the step yet
			if r.Opts.Selects(row.Service) && !row.Restricted && slices.Contains(reported, row.Service) {
				open = append(open, row.Service)
			}
		}
		summary = "DNS stays open for " + rollout.List(r.env.ShowAll(ordered.Union(open))) + ", so data can leave in the names of lookups"
	}
	return plan, summary, err
}

// printOpenDNS qualifies a step that calls the egress of a service closed.
func (r *run) printOpenDNS(step *rollout.Step) {
	closesEgress := func(x api.ProposedRule) bool {
		return x.Basis == api.BasisClosed && x.Direction == policy.Egress.String()
	}
	if slices.ContainsFunc(step.Rules, closesEgress) {
		r.out().Item(indent, "DNS stays open with closed egress, until the step --lookups restricts it.")
	}
}
