package protect

import (
	"fmt"
	"io"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
)

// indent begins the lines that belong to the one above them.
const indent = "  "

// printResult prints a result. A run prints the same in parts, with its prompts between them.
func printResult(v cli.View, r Result) {
	for _, c := range r.Changes {
		printPlan(v, c)
		printOutcome(v, c.Outcome)
	}
	printSummary(v, r)
}

// printSummary prints the state after a run and what is left, and ends with the command to run next.
func printSummary(v cli.View, r Result) {
	s := r.Summary
	page := &paragraphs{Writer: v.W, hasText: len(r.Changes) > 0}
	v.W = page

	for _, x := range s.Accepts {
		v.Item("accepted  ", "%s", x.Layout())
	}
	printTotals(v, s)
	printQuestions(v, page, s)
	printBlocked(v, page, s)
	printRestarts(v, page, s)
	printDecisions(v, page, s.Decisions)
	printNotes(v, page, s)
	if s.Next.Text != "" {
		v.Prose("%s", s.Next.Layout())
	}
}

// paragraphs is a writer that puts one empty line between those parts of a text that are not empty.
type paragraphs struct {
	io.Writer
	hasText, ended bool
}

// end ends the current paragraph.
func (p *paragraphs) end() { p.ended = p.hasText }

func (p *paragraphs) Write(text []byte) (int, error) {
	if p.ended {
		if _, err := io.WriteString(p.Writer, "\n"); err != nil {
			return 0, err
		}
	}
	p.hasText, p.ended = true, false
	return p.Writer.Write(text)
}

func printTotals(v cli.View, s Summary) {
	if s.NothingToDo {
		v.Prose("No policy needs a change.")
	}
	totals := fmt.Sprintf("%d of %s enforced", s.Enforced, cli.Plural(len(s.States), "service is", "services are"))
	if s.Waiting > 0 {
		v.Prose("%s, and %s waiting.", totals, cli.Plural(s.Waiting, "is", "are"))
	} else if s.Enforced > 0 {
		v.Prose("%s.", totals)
	}
	if len(s.Excess) > 0 {
		v.Prose("The policies of %s allow more than the learned calls.", services(s.Excess))
	}

	var rows [][]string
	for _, x := range s.States {
		rows = append(rows, []string{x.Service, x.State})
	}
	if len(rows) > 0 {
		v.Detail().Line("")
		v.Detail().Table("SERVICE STATE", rows)
	}
	if s.Reach != "" {
		v.Detail().Prose("%s", s.Reach)
	}
}

func printQuestions(v cli.View, page *paragraphs, s Summary) {
	for i, g := range slices.Concat(s.Questions, s.FollowUps) {
		if i == len(s.Questions) {
			page.end()
			v.Prose("If you answer narrow, these need an answer too:")
		} else if g.Ports == "" || g.IsFirst {
			page.end()
		}
		printQuestion(v, g, "Answer")
		if g.Ports != "" {
			v.Item(indent, "%s", g.Ports)
		}
	}
	if s.AnswerAll != "" {
		v.Verbatim("To answer: ", s.AnswerAll)
	}
}

// printQuestion prints a group of questions without the line about its ports. verb tells the user how to answer.
func printQuestion(v cli.View, g QuestionGroup, verb string) {
	if g.Ports != "" && g.IsFirst {
		v.Prose("Who may call these ports from outside? %s %s.", verb, g.Answers)
	}
	explanation := v.DetailIf(g.Ports != "")
	for _, text := range g.Texts {
		explanation.Prose("%s", text)
	}
	for _, c := range g.Choices {
		explanation.Item(fmt.Sprintf("%s%-10s ", indent, c.Name+":"), "%s", c.Effect)
	}
	for _, risk := range g.Risks {
		v.Warning("risk: ", "%s", risk)
	}
	if g.Default != "" {
		v.Prose("%s", g.Default)
	}
}

func printBlocked(v cli.View, page *paragraphs, s Summary) {
	for _, b := range s.Blocked {
		page.end()
		v := v.DetailIf(b.Detail)
		for _, g := range b.Reasons {
			v.Warning("waiting  ", "%s: %s", rollout.List(g.Services), g.Reason.Layout())
			for _, remedy := range g.Remedies {
				if g.IfGone {
					v.Verbatim(indent+"if it is gone for good: ", remedy.Advice[0].Command)
				} else {
					printAlternatives(v, remedy.Advice)
				}
			}
		}
		for _, a := range b.Advice {
			v.Verbatim(indent+"to accept the risk: ", a.Command)
		}
	}
	v.CountDetails("Calls that need a decision: ", s.MoreUndecided)
}

// printAlternatives prints commands of which any one suffices.
func printAlternatives(v cli.View, list []advice.Advice) {
	for i, a := range list {
		label := "or:  "
		if i == 0 {
			label = "run: "
		}
		v.Verbatim(indent+label, a.Command)
	}
}

func printRestarts(v cli.View, page *paragraphs, s Summary) {
	others := "them"
	if len(s.Restarting) > 0 {
		others = "the others"
		page.end()
		v.Prose("Do not restart %s again: Kubernetes has begun to replace the pods.", rollout.List(s.Restarting))
	}
	if len(s.Restarts) > 0 {
		page.end()
		v.Prose("Wait for the next deployment, or restart %s. Note that %s.", others, s.RestartCost)
	}
	for _, g := range s.Restarts {
		if g.Downtime {
			v.Prose("With downtime:")
		} else {
			v.Prose("Without downtime:")
		}
		printAlternatives(v, g.Advice)
	}
}

func printDecisions(v cli.View, page *paragraphs, d Decisions) {
	if len(d.Sweeps) > 0 {
		page.end()
	}
	for i, sweep := range d.Sweeps {
		v.DetailIf(i >= maxSweeps).Warning("sweep   ", "%s", sweep.Layout())
	}
	v.CountDetails("Sweeps: ", len(d.Sweeps)-maxSweeps)
	if d.Total == 0 {
		return
	}

	page.end()
	v.Prose("%s your decision:", cli.Plural(d.Total, "call needs", "calls need"))
	for _, c := range d.Calls {
		v := v.DetailIf(c.Detail)
		seen := ""
		if !c.Last.IsZero() {
			times := cli.Plural(int(c.Times), "time", "times") + ","
			if c.AlsoPassed > 0 {
				times += " and passed " + cli.Plural(int(c.AlsoPassed), "time", "times") + ","
			}
			seen = fmt.Sprintf(" (%s last %s ago)", times, cli.Age(c.Last))
		}
		tone, label := terminal.Loss, "blocked  "
		if c.Passed {
			tone, label = terminal.Warning, "passed  "
		}
		v.Toned(tone, label, "%s%s: %s", c.Call, seen, c.Reason)
		printAlternatives(v, c.Advice)
	}
	for _, c := range d.Clients {
		v.Toned(terminal.Loss, "denied   ", "%s", c.Summary)
	}
	if d.MoreClients > 0 {
		v.Line("and the calls of %s", cli.Plural(d.MoreClients, "other client", "other clients"))
	}
	if len(d.Clients) > 0 {
		v.DetailsHint("each call with the commands that decide it")
	}
	if d.More.Text != "" {
		v.Detail().Prose("%s", d.More.Layout())
	}
	if d.Trial.Text != "" {
		v.Prose("%s", d.Trial.Layout())
	}
	page.end()
}

func printNotes(v cli.View, page *paragraphs, s Summary) {
	wasEnded := page.ended
	page.end()
	for _, note := range s.Notes {
		v.DetailIf(note.Detail).Item("note: ", "%s", note.Layout())
	}
	for _, w := range s.Waits {
		v.Warning("waiting  ", "%s", w.Layout())
	}
	v.CountDetails("Notes: ", s.MoreNotes)

	if page.ended { // all were details
		page.ended = wasEnded
	} else {
		page.end()
	}
}
