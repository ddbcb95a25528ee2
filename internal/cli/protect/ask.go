package protect

import (
	"context"
	"fmt"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// askReviews lets the user decide the edges that block services or are denied. --yes never decides an edge, because the
// connection may be part of an attack.
func (r *run) askReviews(ctx context.Context) (decided bool, err error) {
	if r.terminal == nil {
		return false, nil
	}
	for _, e := range r.askable() {
		if !r.opts.Selects(e.Client) && !r.opts.Selects(e.Server) {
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
		r.printf("  undo: bulkhead review %s %s\n\n", opposite, edgeArgs(e.Edge))
	}
	return decided, nil
}

// askDecision returns the review decision that the user enters and the one that undoes it, or "" to decide later.
func (r *run) askDecision() (decision, opposite string) {
	switch r.ask("Allow it in policy? [a]ccept, [r]efuse, decide [L]ater:") {
	case "a", "accept":
		return "accept", "refuse"
	case "r", "refuse":
		return "refuse", "accept"
	}
	return "", ""
}

func (r *run) ask(question string) string {
	fmt.Fprint(r.env.Err, question+" ")
	line, _ := r.terminal.ReadString('\n') // the end of the input is no answer, which changes nothing
	return strings.ToLower(strings.TrimSpace(line))
}

// confirm asks the user whether to take a step. Without a terminal, --yes decides.
func (r *run) confirm(step *Step) bool {
	if r.terminal == nil {
		return r.opts.Yes
	}
	question := "Continue? [y/N]"
	if step.Policies != "" {
		question = "Continue? [y/N, d for the details, or s to show the policies]"
	}
	for {
		switch answer := r.ask(question); answer {
		case "d":
			r.printRules(step, true)
		case "s":
			for line := range strings.Lines(step.Policies) {
				fmt.Fprintln(r.env.Out, "  "+quote.Text(strings.TrimSuffix(line, "\n")))
			}
		default:
			return answer == "y" || answer == "yes"
		}
	}
}
