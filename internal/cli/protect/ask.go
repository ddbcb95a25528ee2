package protect

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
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
	fmt.Fprint(r.env.Err, question+" ")
	line, _ := r.terminal.ReadString('\n') // the end of the input is no answer, which changes nothing
	return strings.ToLower(strings.TrimSpace(line))
}

// confirm asks the user whether to take a step. Without a terminal, --yes decides.
func (r *run) confirm(step *rollout.Step) bool {
	if r.terminal == nil {
		return r.Opts.Yes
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
			r.printYAML(step.Policies)
		default:
			return answer == "y" || answer == "yes"
		}
	}
}

// askChoice returns the name of the choice that the user enters, or "" for an empty line.
func (r *run) askChoice(q api.Question) string {
	r.paragraph()
	r.printQuestions([]api.Question{q})
	names := proposal.ChoiceNames(q)
	for {
		answer := r.ask(quote.Text(strings.Join(names, ", ")) + ", or Enter to decide later:")
		if answer == "" || slices.Contains(names, answer) || (q.Networks && proposal.Networks(answer) != nil) {
			return answer
		}
	}
}

// printQuestions prints some questions. Neighbors that have the same choices share the list of them.
func (r *run) printQuestions(list []api.Question) {
	out := r.out()
	for i, q := range list {
		out.Warning("question  ", "%s", q.Text)
		if i+1 < len(list) && slices.Equal(q.Choices, list[i+1].Choices) && q.Networks == list[i+1].Networks {
			continue
		}
		for _, c := range q.Choices {
			out.Item(fmt.Sprintf("%s%-10s ", indent, c.Name+":"), "%s", c.Effect)
		}
		if q.Networks {
			out.Item(fmt.Sprintf("%s%-10s ", indent, "CIDRs:"), "only these networks, as in %s", proposal.NetworksExample)
		}
	}
}

// printOpenQuestions prints the questions that a terminal has not shown already, and one command that answers them all.
func (r *run) printOpenQuestions() {
	open := slices.DeleteFunc(slices.Clone(r.Report.Questions), func(q api.Question) bool { return !q.Open() })
	if len(open) == 0 || r.terminal != nil {
		return
	}
	for _, q := range r.followUps {
		q.Text = "Only if you narrow: " + q.Text
		open = append(open, q)
	}
	r.paragraph()
	r.printQuestions(open)
	r.out().Item("to answer: ", "%s", r.AnswerAll(open))
}
