package protect

import (
	"context"
	"fmt"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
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
		r.introduceEdge(e)
		decision, opposite := r.askDecision()
		if decision == "" {
			continue
		}
		request := api.ReviewRequest{Decision: decision, Client: e.Client, Server: e.Server, Protocol: e.Protocol, Port: e.Port}
		if _, err := r.client.Decide(ctx, request); err != nil {
			return false, err
		}
		decided = true
		reverse := r.Facts.Shown(opposite(apirow.CallOf(e.Edge)))
		r.screen().Verbatim(indent+"to reverse it: ", r.env.Platform().Invoked(reverse))
	}
	return decided, nil
}

// introduceEdge prints what the user needs to decide an edge.
func (r *run) introduceEdge(e api.HeldEdge) {
	r.paragraph()
	v := r.screen()
	v.Prose("%s", r.edgeText(e.Edge))
	if len(e.Names) > 0 {
		v.Item(indent, "looked up as %s", rollout.List(e.Names))
	}
	v.Item(indent, "%s", e.Reason)
	if e.Process != nil && e.Process.Command != "" {
		v.Verbatim(indent+"process: ", e.Process.Command)
	}
}

// screen returns the view for the explanation of a prompt, which is no part of the result.
func (r *run) screen() cli.View { return r.env.View(r.env.Out) }

// paragraph separates a question from the text before it, if there is any.
func (r *run) paragraph() {
	if r.prompted || len(r.changes) > 0 {
		r.screen().Line("")
	}
	r.prompted = false
}

// endPrompts separates the next part of the result from the questions before it.
func (r *run) endPrompts() {
	if r.prompted {
		r.paragraph()
	}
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
	r.prompted = true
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

// confirm shows the change of a batch, and asks the user whether to make it. Without a terminal, --yes decides.
func (r *run) confirm(b rollout.Batch, c *Change) (bool, error) {
	if r.terminal == nil {
		return r.flags.Yes, showPart(r, c, printPlan)
	}

	if r.prompted || c.Position > 1 {
		r.paragraph()
	}
	if err := showPart(r, c, printContent); err != nil {
		return false, err
	}
	title := c.Title
	if b.OnlyPatch {
		title = "print the patch to " + title
	}

	for {
		answer := r.ask(strings.ToUpper(title[:1]) + title[1:] + "? [y/N, d for details]")
		switch answer {
		case "d":
			detailed := cli.NewView(r.env.Out, r.env.Platform(), true)
			detailed.Printer = r.screen().Printer
			printContent(detailed, c)
			detailed.Prose("To see the policies, type s.")
		case "s":
			for _, step := range b.Steps {
				printYAML(r.screen(), step.Policies)
			}
		default:
			r.prompted = false // the outcome follows directly
			return answer == "y" || answer == "yes", nil
		}
	}
}
