package rollout

import (
	"cmp"
	"context"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// blockerFor returns the reason and the remedies for a consequence in the preview of a step that holds back a service.
func (r *Run) blockerFor(ctx context.Context, step *Step, p *api.Preview, service string, c api.Consequence) Blocker {
	f := r.Facts
	would := impact.Describe(c, f.Words.End)
	b := Blocker{Reason: "the change would also " + would}

	switch c.Kind {
	case breaks:
		if step.Action == Narrow {
			c.Cause = "only the wider rules allow it"
		}
		if _, hidden := r.decidedAgainst(ctx, *c.Call); len(hidden) > 0 {
			c.Cause += "; the node may have forwarded it for " + List(hidden) + "; allowing it also admits every outside client of that port"
		}
		return Blocker{Risk: RiskBreaks, Reason: "the change would " + would + ": " + c.Cause, Remedies: r.breakRemedies(step, p, *c.Call), Edge: *c.Call}
	case breaksPlanned:
		b = Blocker{Risk: RiskBreaks, Reason: "the change would " + would + ": " + c.Cause}
		if r.Opts.Out != "" { // a preview has only the files of its step
			b.Reason += "; if your files have its rule, apply them first"
		}
		b.Remedies = remedies(r.allow(*c.Call), r.deny(*c.Call))
	case breaksLookup:
		return Blocker{Risk: RiskBreaks, Reason: "the change would " + quote.Text(would), Remedies: r.lookupRemedies(step, *c.Call)}
	case incomplete:
		b = Blocker{Risk: RiskIncomplete, Reason: "the preview is incomplete: " + c.Cause}
		if !f.Team { // it names the nodes that are missing or full, and the next step for each
			b.Advice = []advice.Advice{advice.Inspecting("bulkhead status")}
		}
	case liftsDenial:
		b.Remedies = remedies(r.allow(*c.Call))
		if step.Action == Promote || step.Action == Narrow { // a denial also covers what the shadows would allow
			b.Remedies = remedies(r.deny(*c.Call), r.allow(*c.Call))
		}
	case keepsOpen:
		b.Remedies = remedies(r.deny(*c.Call), r.allow(*c.Call))
	case enforces:
		b.Reason += ", which has no mode of its own; protect it too, or give it one"
		b.Remedies = remedies(f.Suggest(advice.Record, command.Mode(c.Service, cmp.Or(f.ModeOf(c.Service).Mode, alertMode)), c.Service))
	case endsEnforcement:
		b.Reason += ", which has no mode of its own; give it one"
		b.Remedies = remedies(f.Suggest(advice.Enforce, command.Mode(c.Service, enforceMode), c.Service))
	case isolates, restrictsLookups, closesNode:
		b.Reason = "its policy would also " + would + ", which has its labels; protect that one too"
		b.IfGone = f.isStopped(service) && !f.Team
		if b.IfGone { // a team cannot forget a service
			b.Remedies = f.forgetting(service)
		} else if !r.Opts.Selects(c.Service) {
			both := r.within(command.Protect(service, c.Service), func(name string) bool { return name == service || name == c.Service })
			b.Remedies = remedies(both.Again(both.Command()))
		}
	case endsIsolation, api.ConsequenceOpensLookups, api.ConsequenceOpensNode:
		b.Reason += ", because it deletes " + c.Cause + "; answer " + narrowChoice + " instead, which keeps that policy"
	}
	return b
}

// breakRemedies returns the commands that keep a step from breaking a call.
func (r *Run) breakRemedies(step *Step, p *api.Preview, e api.Edge) Remedies {
	f := r.Facts
	hasDenyRule := slices.ContainsFunc(slices.Concat(p.Breaks, p.Denies), func(row api.PreviewRow) bool {
		return SameEdge(row.Edge, e) && row.Rule != ""
	})
	e = apirow.ByName(e)
	for _, known := range slices.Concat(f.Review.Held, f.Review.Alerted, f.Review.Denied) {
		known = byName(known)
		if step.Action != Narrow && SameEdge(known.Edge, e) && (known.Rule != "" || known.State == StateAccepted || known.UnknownPod || f.Team) {
			return f.decisions(known, r.Opts)
		}
	}

	allow, deny := r.allow(e), r.deny(e)
	switch {
	case step.Action == Revise || step.Action == Prune: // the rule that it removes allows the call, so "allow" adds none
		return Remedies{}
	case f.Team && hasDenyRule:
		return Remedies{}
	case f.Team: // it cannot record a refusal
		return f.allowAsTeam(e, allow)
	case hasDenyRule: // no command overrides that
		return remedies(deny)
	}
	return f.allowOrDeny(e, allow, deny)
}

// lookupRemedies returns the commands that decide on a lookup that a step would stop.
func (r *Run) lookupRemedies(step *Step, e api.Edge) Remedies {
	f, lookup := r.Facts, command.Lookup(e.Client, e.Server)
	if step.Action == Enforce || step.Action == Close { // only the mode lets it pass
		return f.allowOrDeny(e, f.Allow(lookup, r.Opts.Out), f.Deny(lookup, r.Opts.Out))
	}
	// A rule that the step removes allows it now.
	return remedies(f.deciding(advice.Allow, command.Allow(lookup).Out(r.Opts.Out).Flag("--future"), lookup))
}

// within returns a copy of the run whose commands have another scope.
func (r *Run) within(scope command.Command, selects func(service string) bool) *Run {
	opts, other := *r.Opts, *r
	opts.Scope, opts.Selects, other.Opts = scope, selects, &opts
	return &other
}

// withinApplication is like within for a namespace or project.
func (r *Run) withinApplication(name string) *Run {
	return r.within(command.Protect().In(name), func(service string) bool { return r.Facts.applicationOf(service) == name })
}
