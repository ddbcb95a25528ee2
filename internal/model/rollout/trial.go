package rollout

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/trial"
	"github.com/bulkhead-firewall/bulkhead/internal/text/nearest"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TrialStep returns the step that starts a trial.
func (r *Run) TrialStep(until time.Time) (*Step, error) {
	step := &Step{Action: StartTrial, State: Planned, Until: &until}
	var c Change
	var t trial.Trial // after the loop, the last trial stands for all, because they differ only in their service
	for _, name := range r.Opts.TrialServices {
		service, err := identity.ParseService(name)
		if err != nil {
			return nil, err
		}
		t = trial.Trial{Service: service, Until: until, ClusterWide: !r.Facts.Team}
		policies := t.Policies()

		known := slices.ContainsFunc(r.Facts.Modes, func(m api.ServiceMode) bool { return m.Service == service.String() })
		if job, differs := t.AsJob(); differs && !known {
			policies = append(policies, job.Policies()...)
			step.Scope = append(step.Scope,
				fmt.Sprintf("a Job named %s is covered too; its service is %s", job.Job, quote.Text(job.Service.String())))
		}

		for _, p := range policies {
			text, err := policy.MarshalShort(p)
			if err != nil {
				return nil, fmt.Errorf("trial of %s: %w", quote.Text(name), err)
			}
			c.Docs = append(c.Docs, Document{Key: p.Key(), Text: string(text)})
		}
		step.Services = append(step.Services, service.String())
	}
	step.SetChange(c)
	step.Scope = append(r.Facts.trialScope(t, step.Services), step.Scope...)
	return step, nil
}

// trialScope describes what a trial of some services opens, and what it leaves closed.
func (f *Facts) trialScope(t trial.Trial, services []string) []string {
	servers := "any workload of any " + f.Words.Namespace()
	if !t.ClusterWide {
		servers = "any workload of their own namespace, other workloads that admit them,"
	}
	out := []string{
		"these services may call " + servers + " and any address, on all ports",
		"all other calls stay enforced, and Deny rules and quarantines still apply",
	}
	if !t.ClusterWide {
		out = append(out, "as for every policy of a namespace, "+
			"cluster-wide Deny rules with a priority above 1000 or in the Baseline tier do not")
	}
	for _, p := range f.Policies {
		if parsed := ParseOne(p.YAML); parsed != nil && !p.Shadow() && t.Overrides(parsed) {
			out = append(out, fmt.Sprintf("the Deny rules of %s do not apply to them, because every policy overrides its tier", p.Key()))
		}
	}
	var known []string
	for _, m := range f.Modes {
		if m.Service != "*" {
			known = append(known, f.Words.Name(m.Service))
		}
	}
	for _, service := range services {
		if service = f.Words.Name(service); !slices.Contains(known, service) {
			hint := nearest.Hint(service, known, "policy simulate shows the services of a manifest")
			out = append(out, fmt.Sprintf("%s does not exist yet, and the trial applies to that exact name; %s", quote.Text(service), hint))
		}
	}
	return out
}

// planTrials notes the trials that are running, and returns a step that deletes the policies of those that have ended.
func (r *Run) planTrials(ctx context.Context) (plan Plan, _ error) {
	step := &Step{Action: EndTrial, State: Planned}
	for _, p := range r.Facts.Trials {
		concernsRun := r.Opts.Selects(p.Trial) || r.Facts.applicationOf(p.Trial) == r.Opts.Namespace
		if !concernsRun {
			continue
		}
		switch {
		case p.Expires != nil: // the trial is still running
			until := p.Expires.Local().Format(time.Stamp)
			plan.Notef("the trial of %s runs until %s; only calls that you allow are kept", r.Facts.Words.Name(p.Trial), until)
		case !r.editable(ctx, ActivePolicy{Policy: p}.Key()): // its owner deletes it
		case r.Opts.Out != "":
			plan.Notef("the trial of %s has ended; you can remove its files", r.Facts.Words.Name(p.Trial))
		default:
			step.Services = append(step.Services, p.Trial)
			step.Change.Deletes = append(step.Change.Deletes, api.PolicyName{Kind: p.Kind, Namespace: p.Namespace, Name: p.Name})
		}
	}
	slices.Sort(step.Services)
	step.Services = slices.Compact(step.Services)
	if len(step.Services) > 0 {
		plan.Steps = append(plan.Steps, step)
	}
	return plan, nil
}
