package protect

import (
	"context"
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// offer is an optional step that adapts active policies to Kubernetes objects. It needs a decision, so --yes alone does not
// take it. On a terminal, the user is asked. A script selects it with a flag, and the run then takes only this step.
type offer struct {
	flag string
	// plan returns nil if there is nothing to edit. summary says in a few words why the step is needed.
	plan func(*run, context.Context, []activePolicy) (step *Step, summary string, err error)
}

var offers = map[Action]offer{
	Routes: {"--routes", (*run).routesStep},
	Prune:  {"--prune", (*run).pruneStep},
}

// makeOffers offers each step after the others, or notes its command if the user cannot be asked.
func (r *run) makeOffers(ctx context.Context) error {
	if r.facts.team || !r.opts.Kubernetes {
		return nil
	}
	for _, action := range []Action{Routes, Prune} {
		step, summary, err := r.planOffer(ctx, action)
		switch {
		case err != nil:
			return err
		case step == nil: // no policy needs this edit
		case r.terminal == nil:
			r.notef("%s; to see the step: %s", summary, r.offerCommand(action))
		default:
			if err := r.take(ctx, step); err != nil {
				return err
			}
			if step.State != Planned { // a declined offer leaves nothing to do
				r.report.Steps = append(r.report.Steps, step)
			}
		}
	}
	return nil
}

// planOffer reads the policies again, because earlier steps may have changed them.
func (r *run) planOffer(ctx context.Context, action Action) (*Step, string, error) {
	var now facts
	if err := now.loadPolicies(ctx, r.env.RawClient()); err != nil { // unfiltered, because a route may lead to other namespaces
		return nil, "", err
	}
	return offers[action].plan(r, ctx, now.policies)
}

func (r *run) offerCommand(action Action) string {
	command := "bulkhead protect" + r.opts.Scope + " " + offers[action].flag
	if r.opts.Out != "" {
		command += " --out " + quote.Shell(r.opts.Out)
	}
	return command
}

// takeOnly is a run that consists of the offered step that the options name.
func (r *run) takeOnly(ctx context.Context) error {
	r.facts = &facts{}
	r.report = &Report{Services: []*Service{}, Steps: []*Step{}}
	step, _, err := r.planOffer(ctx, r.opts.Only)
	if err != nil {
		return err
	}
	if step != nil {
		r.report.Steps = append(r.report.Steps, step)
		if err := r.take(ctx, step); err != nil {
			return err
		}
	}
	taken := step == nil || step.State == Applied
	consented := step != nil || r.opts.Yes // without a step, the user was not asked
	appliesRoutes := r.opts.Only == Routes && r.opts.Out == ""
	if taken && consented && appliesRoutes {
		if err := r.acceptRoutes(ctx); err != nil {
			return err
		}
	}
	r.report.Done = taken && !r.undecided
	if step != nil && step.State == Planned && r.terminal == nil {
		r.report.Next = r.offerCommand(r.opts.Only) + " --yes"
	}
	r.adaptCommands()
	return r.env.Print(r.report, r.printOnly)
}

func (r *run) printOnly() {
	for _, note := range slices.Compact(r.report.Notes) {
		fmt.Fprintf(r.env.Out, "note: %s\n", note)
	}
	if r.report.Done && len(r.report.Steps) == 0 {
		fmt.Fprintln(r.env.Out, "no policy needs a change")
	}
	if r.report.Next != "" {
		fmt.Fprintf(r.env.Out, "next: %s\n", r.report.Next)
	}
}

func policyNames(docs []document) string {
	var names []string
	for _, d := range docs {
		names = append(names, d.key.String())
	}
	return list(names)
}
