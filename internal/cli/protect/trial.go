package protect

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/trial"
	"github.com/bulkhead-firewall/bulkhead/internal/text/nearest"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// startTrial lets the named services make new calls for a limited time. It takes no other step, because the services
// may not exist yet.
func (r *run) startTrial(ctx context.Context) error {
	var err error
	if r.facts, err = load(ctx, r.client); err != nil {
		return err
	}
	step, err := r.trialStep(time.Now().Add(r.opts.Trial).Truncate(time.Second))
	if err != nil {
		return err
	}
	r.report = &Report{Services: []*Service{}, Steps: []*Step{step}}
	if err := r.take(ctx, step); err != nil {
		return err
	}
	r.report.Done = step.State == Applied
	switch {
	case step.State != Planned:
		r.report.Next = afterTrial(step.Services, r.facts)
	case r.terminal == nil:
		r.report.Next = r.command("--trial "+r.opts.Trial.String(), "--yes")
	}
	r.adaptCommands()
	return r.env.Print(r.report, func() {
		r.printNotes()
		r.printNext()
	})
}

// trialStep returns the step that starts a trial.
func (r *run) trialStep(until time.Time) (*Step, error) {
	step := &Step{Action: StartTrial, State: Planned, Until: &until}
	var c change
	var t trial.Trial // after the loop, the last trial stands for all, because they differ only in their service
	for _, name := range r.opts.TrialServices {
		service, err := identity.ParseService(r.facts.serviceOfProject(name))
		if err != nil {
			return nil, err
		}
		t = trial.Trial{Service: service, Until: until, ClusterWide: !r.facts.team}
		for _, p := range t.Policies() {
			text, err := policy.MarshalShort(p)
			if err != nil {
				return nil, fmt.Errorf("trial of %s: %w", quote.Text(name), err)
			}
			c.docs = append(c.docs, document{key: p.Key(), text: string(text), generated: string(text)})
		}
		step.Services = append(step.Services, service.String())
	}
	step.setChange(c)
	step.Scope = r.facts.trialScope(t, step.Services)
	return step, nil
}

// serviceOfProject converts PROJECT/NAME to the name that a service of that Compose project has or will have. It
// returns any other name unchanged.
func (f *facts) serviceOfProject(name string) string {
	project, short := split(name)
	services := cli.ServicesIn(f.modes, project)
	if len(services) == 0 || strings.HasPrefix(services[0], project+"/") {
		return name
	}
	namespace, _ := split(services[0])
	return namespace + "/" + project + "-" + strings.TrimPrefix(short, project+"-")
}

// trialScope describes what a trial of some services opens, and what it leaves closed.
func (f *facts) trialScope(t trial.Trial, services []string) []string {
	servers := "any workload of any namespace"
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
	for _, p := range f.policies {
		if parsed := parseOne(p.YAML); parsed != nil && !p.shadow() && t.Overrides(parsed) {
			out = append(out, fmt.Sprintf("the Deny rules of %s do not apply to them, because every policy overrides its tier", p.key()))
		}
	}
	known := cli.Names(f.modes, cli.ServiceName)
	for _, service := range services {
		if !slices.Contains(known, service) {
			hint := nearest.Hint(service, known, "policy simulate shows the services of a manifest")
			out = append(out, fmt.Sprintf("%s does not exist yet, and the trial applies to that exact name; %s", quote.Text(service), hint))
		}
	}
	return out
}

// afterTrial returns the command that lists the calls of a trial for a decision.
func afterTrial(services []string, f *facts) string {
	var scopes []string
	for _, service := range services {
		scopes = append(scopes, f.applicationOf(service))
	}
	slices.Sort(scopes)
	if len(slices.Compact(scopes)) > 1 {
		return "bulkhead protect -A"
	}
	return "bulkhead protect -n " + quote.Shell(scopes[0])
}

// planTrials notes the trials that are running, and adds a step that deletes the policies of those that have ended.
func (r *run) planTrials() {
	step := &Step{Action: EndTrial, State: Planned}
	for _, p := range r.facts.trials {
		concernsRun := r.opts.Selects(p.Trial) || r.facts.applicationOf(p.Trial) == r.opts.Namespace
		if !concernsRun {
			continue
		}
		switch {
		case p.Expires != nil: // the trial is still running
			r.notef("the trial of %s runs until %s; only calls that you accept are kept", p.Trial, cli.Date(*p.Expires))
		case r.opts.Out == "":
			step.Services = append(step.Services, p.Trial)
			step.change.deletes = append(step.change.deletes, api.PolicyName{Kind: p.Kind, Namespace: p.Namespace, Name: p.Name})
		}
	}
	slices.Sort(step.Services)
	step.Services = slices.Compact(step.Services)
	if len(step.Services) > 0 {
		r.report.Steps = append(r.report.Steps, step)
	}
}
