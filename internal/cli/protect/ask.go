package protect

import (
	"context"
	"fmt"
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

// risksOfConfirmation returns the values of --accept that a confirmation stands for: little traffic, which the plan states
// before the prompt. That is the only blocker of a stopped service whose start was not seen, so such a one keeps it.
func (r *run) risksOfConfirmation() (values []string) {
	for _, m := range r.Facts.Modes {
		learning := r.Facts.Learning[m.Service]
		if !learning.Ready && (m.Workloads > 0 || learning.StartSeen) {
			values = append(values, rollout.RiskTraffic+":"+m.Service)
		}
	}
	return values
}

// confirm asks the user whether to take a batch. Without a terminal, --yes decides.
func (r *run) confirm(b rollout.Batch) bool {
	if r.terminal == nil {
		return r.flags.Yes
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
