package protect

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// askReviews lets the user decide the edges that block services or are denied. --yes never decides an edge, because the
// connection may be part of an attack.
func (r *run) askReviews(ctx context.Context) (decided bool, err error) {
	if r.terminal == nil {
		return false, nil
	}
	for _, e := range r.Askable() {
		if !r.Opts.Selects(e.Client) && !r.Opts.Selects(e.Server) {
			continue
		}
		r.printEdge(e)
		decision, opposite := r.askDecision()
		if decision == "" {
			continue
		}
		request := api.ReviewRequest{Decision: decision, Client: e.Client, Server: e.Server, Protocol: e.Protocol, Port: e.Port}
		if _, err := r.client.Decide(ctx, request); err != nil {
			return false, err
		}
		decided = true
		if decision == "accept" {
			r.allowed = append(r.allowed, api.Connection{Client: e.Client, Server: e.Server, Protocol: e.Protocol, Port: e.Port})
		}
		r.out().Item(indent, "to reverse it: %s", opposite(r.Facts.Call(e.Edge)))
		r.paragraph()
	}
	return decided, nil
}

// askDecision returns the review decision that the user enters and the command that reverses it, or "" to decide later.
func (r *run) askDecision() (decision string, opposite func(command.Call) command.Command) {
	switch r.ask("[a]llow it in policy, [d]eny it, or decide [L]ater:") {
	case "a", "allow", "accept":
		return "accept", command.Deny
	case "d", "deny", "r", "refuse":
		return "refuse", command.Allow
	}
	return "", nil
}

func (r *run) ask(question string) string {
	r.printed = true
	fmt.Fprint(r.env.Err, quote.Text(question)+" ")
	line, _ := r.terminal.ReadString('\n') // the end of the input is no answer, which changes nothing
	return strings.ToLower(strings.TrimSpace(line))
}

// isAgreed reports whether a batch only writes calls that the user has allowed at the prompts of this run. Like
// "bulkhead allow", it then needs no confirmation.
func (r *run) isAgreed(b rollout.Batch) bool {
	isAllowed := func(rule api.ProposedRule) bool {
		isOther := func(c api.Connection) bool {
			return !slices.Contains(r.allowed, c) || (rule.Peer != c.Client && rule.Peer != c.Server)
		}
		return rule.Basis == api.BasisAccepted && len(rule.Evidence) > 0 && !slices.ContainsFunc(rule.Evidence, isOther)
	}
	step := b.Steps[0]
	if len(b.Steps) > 1 || step.Action != rollout.Update || len(step.Rules) == 0 || len(step.Consequences) > 0 || r.Opts.Out != "" {
		return false
	}
	return !slices.ContainsFunc(step.Rules, func(rule api.ProposedRule) bool { return !isAllowed(rule) })
}

// confirm asks the user whether to take a batch. Without a terminal, --yes decides.
func (r *run) confirm(b rollout.Batch) bool {
	if r.terminal == nil {
		return r.Opts.Yes
	}
	title := r.title(b.Steps)
	if b.OnlyPatch {
		title = "print the patch to " + title
	}
	for {
		answer := r.ask(strings.ToUpper(title[:1]) + title[1:] + "? [y/N, d for details]")
		if answer != "d" && answer != "s" {
			return answer == "y" || answer == "yes"
		}
		for _, step := range b.Steps {
			if answer == "d" {
				if r.omitsRemoved(step) {
					r.printRemoved(step)
				}
				r.printRules(step)
				cli.PrintEffectLines(r.env.View(r.out().W), cli.EffectLines(r.env.Platform(), &step.Effect), cli.Made)
			} else {
				r.printYAML(step.Policies)
			}
		}
		if answer == "d" {
			r.out().Prose("To see the policies, type s.")
		}
	}
}
