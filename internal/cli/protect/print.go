package protect

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/exposure"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
)

// out returns the printer for the text of a run. It discards everything if the output is JSON or YAML.
func (r *run) out() terminal.Printer {
	if !r.env.PrintsText() {
		return terminal.Printer{W: io.Discard}
	}
	r.printed = true
	return r.env.Stdout()
}

// paragraph separates the next part of the output from the one before it, if there is one.
func (r *run) paragraph() {
	if r.printed {
		r.out().Prose("")
		r.printed = false
	}
}

// indent begins the lines that belong to the one above them.
const indent = "  "

// printCommands prints alternative commands.
func (r *run) printCommands(commands []string) {
	for i, command := range commands {
		label := "or:"
		if i == 0 {
			label = "run:"
		}
		r.out().Verbatim(fmt.Sprintf("%s%-4s ", indent, label), command)
	}
}

func (r *run) printEdge(e api.HeldEdge) {
	out := r.out()
	out.Prose("%s", rollout.EdgeText(r.env.ShowEdge(e.Edge)))
	if len(e.Names) > 0 {
		out.Item(indent, "looked up as %s", rollout.List(e.Names))
	}
	out.Item(indent, "%s", e.Reason)
	if e.Process != nil && e.Process.Command != "" {
		out.Verbatim(indent+"process: ", e.Process.Command)
	}
}

// printConclusion prints the result of a run and what is left, and ends with the command to run next.
func (r *run) printConclusion() {
	r.printTotals()
	r.printOpenQuestions()
	r.printBlockers()
	r.printRestarts()
	r.printDenials()
	r.printNotes()
	r.printNext()
}

func (r *run) printTotals() {
	all := r.Report.Services
	if len(all) == 0 && r.Report.Done && len(r.Report.Steps) == 0 {
		r.out().Prose("No policy needs a change.")
	}

	var enforced, waiting int
	var wide []string // a service that is not enforced blocks nothing, so its excess is no news
	var rows [][]string
	for _, s := range all {
		rows = append(rows, []string{s.Name, s.State()})
		waiting += min(len(s.Blockers), 1)
		if s.Protected() {
			enforced++
		}
		if s.Protected() && s.Excess > 0 {
			wide = append(wide, r.env.Show(s.Name))
		}
	}
	totals := fmt.Sprintf("%d of %s enforced", enforced, cli.Plural(len(all), "service is", "services are"))
	switch {
	case waiting > 0 && enforced == 0 && len(r.Report.Steps) == 0 && r.terminal != nil:
		r.out().Prose("No service is ready.")
	case waiting > 0 && (enforced > 0 || r.terminal == nil): // otherwise the list of those that wait says it all
		r.out().Prose("%s, and %s waiting.", totals, cli.Plural(waiting, "is", "are"))
	case enforced > 0:
		r.out().Prose("%s.", totals)
	}
	if len(wide) > 0 {
		r.out().Prose("The policies of %s allow calls that were never made.", services(wide))
	}

	if r.flags.Details && len(all) > 0 {
		r.paragraph()
		r.env.Table("SERVICE STATE", rows)
		r.printed = true
		if enforced > 0 && r.Report.Pairs != nil {
			r.out().Prose("%s", exposure.Summary(*r.Report.Pairs, len(wide) > 0))
		}
	}
}

// printNotes prints the notes that the run calls for, and the reasons to wait.
func (r *run) printNotes() {
	shown, more := r.newNotes()
	if len(shown)+len(r.Report.Waits)+more == 0 {
		return
	}
	r.paragraph()
	r.printNoteLines(shown)
	for _, w := range r.Report.Waits {
		r.out().Warning("waiting  ", "%s", r.Report.Marked(w.Reason))
	}
	if more > 0 {
		r.out().Prose("To see %s, add --details.", cli.Plural(more, "more note", "more notes"))
	}
	r.paragraph()
}

// newNotes returns the notes to show that were not printed yet, and the number of those that need --details.
func (r *run) newNotes() (notes []string, more int) {
	notes, more = r.ShownNotes(r.flags.Details)
	return slices.DeleteFunc(slices.Clone(notes), func(note string) bool { return slices.Contains(r.noted, note) }), more
}

func (r *run) printNoteLines(notes []string) {
	for _, note := range notes {
		r.out().Item("note: ", "%s", r.Report.Marked(note))
	}
	r.noted = append(r.noted, notes...)
}

// printNext prints the command to run next. Once no step remains, that is not the one in the report, where scripts take
// the absence of a next command for the end.
func (r *run) printNext() {
	has := func(matches func(*rollout.Step) bool) bool { return slices.ContainsFunc(r.Report.Steps, matches) }
	next := terminal.Verbatim(r.Report.Next)
	switch {
	case r.Report.Done && len(r.Report.Services) > 0:
		see := command.Exposure().Flag("-A")
		if namespace := cmp.Or(r.Opts.Namespace, r.env.NamespaceFlag()); namespace != "" {
			see = command.Exposure().In(namespace)
		}
		if len(r.open) > 0 {
			r.out().Prose("Still open: %s. To restrict more, see: %s", enumerate(r.open, "and"), see)
		} else {
			r.out().Prose("To check what the services can reach, see: %s", see)
		}
	case r.Report.Next == "":
	case len(r.Report.Restarts) == 0 && has(func(s *rollout.Step) bool { return s.Tries() && s.Taken() }):
		r.out().Prose("When your backups and weekly jobs have run, repeat: %s", next)
	case len(r.Report.Steps) > 0 && !has(func(s *rollout.Step) bool { return s.State != rollout.Planned }):
		r.out().Prose("Nothing was changed. Next: %s", next)
	default:
		r.out().Prose("Next: %s", next)
	}
}

// printStopped ends the output of a run that has failed after some of its steps.
func (r *run) printStopped() {
	var undo []string
	for _, step := range r.taken {
		if step.Undo != "" {
			undo = slices.Insert(undo, 0, step.Undo)
		}
	}
	r.printNotes()
	if undo = distinct(undo); len(undo) > 0 {
		r.out().Prose("Stopped after %s. To revert: %s", cli.Plural(len(undo), "change", "changes"), terminal.Verbatim(strings.Join(undo, " && ")))
	}
}
