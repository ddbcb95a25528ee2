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
		t = trial.Trial{Service: service, Until: until, ClusterWide: !r.Facts.Team, Clients: true}
		t.Clients = r.Facts.needsClients(t)
		if t.Clients {
			step.Scope = append(step.Scope, r.Facts.Words.Service(service)+" is new, so it may also be called on all ports, even from outside")
		}
		policies := t.Policies()

		known := slices.ContainsFunc(r.Facts.Modes, func(m api.ServiceMode) bool { return m.Service == service.String() })
		if job, differs := t.AsJob(); differs && !known {
			policies = append(policies, job.Policies()...)
			step.Scope = append(step.Scope,
				fmt.Sprintf("a Job named %s is covered too; its service is %s", job.Job, quote.Text(r.Facts.Words.Service(job.Service))))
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

func (f *Facts) isInTrial(service string) bool {
	return slices.ContainsFunc(f.Trials, func(p api.Policy) bool { return p.Trial == service && p.Expires != nil })
}

// needsClients reports whether a trial must also cover the calls to its service, because no policy was written for those.
// A trial that replaces such a one does so too, or the earlier policies would outlast it.
func (f *Facts) needsClients(t trial.Trial) bool {
	service, policies := t.Service.String(), t.Policies()
	isReplaced := func(p api.Policy) bool {
		return p.Expires != nil && ActivePolicy{Policy: p}.Key() == policies[len(policies)-1].Key()
	}
	wasCalled := slices.ContainsFunc(f.Graph.Edges, func(e api.Edge) bool { return e.Server == service && e.Count > 0 })
	isNew := len(f.Own(service)) == 0 && (f.isOpen(service, policy.Ingress) || !wasCalled)
	return isNew || slices.ContainsFunc(f.Trials, isReplaced)
}

// trialScope describes what a trial of some services opens, and what it leaves closed.
func (f *Facts) trialScope(t trial.Trial, services []string) []string {
	servers := "any service"
	if !t.ClusterWide {
		servers = "any service of their own namespace, other services that admit them,"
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
			out = append(out, fmt.Sprintf("the Deny rules of %s do not apply to them, because every policy overrides its tier", f.Words.Policy(p.Key())))
		}
	}
	var known []string
	for _, m := range f.Modes {
		if m.Service != "*" {
			known = append(known, f.Words.Name(m.Service))
		}
	}
	for _, service := range services {
		service = f.Words.Name(service)
		if !slices.Contains(known, service) {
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
			plan.Notef("the trial of %s runs until %s, and lets its new calls pass in any mode; only calls that you allow are kept",
				r.Facts.Words.Name(p.Trial), until)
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
