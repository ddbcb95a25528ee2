package protect

import (
	"cmp"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/exposure"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// result returns the result of the run so far. If the run has stopped, it has only the notes and the way back.
func (r *run) result() Result {
	var s Summary
	r.addNotes(&s)
	if r.Report.Error != "" {
		s.Next = r.wayBack()
	} else {
		r.addTotals(&s)
		r.addQuestions(&s)
		r.addBlocked(&s)
		r.addRestarts(&s)
		s.Decisions = r.decisions()
		s.Next = r.nextSentence()
	}

	r.adaptCommands()
	return Result{Report: *r.Report, Changes: r.changes, Summary: s}
}

func (r *run) addTotals(s *Summary) {
	report := r.Report
	s.NothingToDo = len(report.Services) == 0 && report.Done && len(report.Steps) == 0
	s.Open = r.open
	for _, x := range report.Services {
		name := r.Facts.Words.Name(x.Name)
		s.States = append(s.States, ServiceState{name, x.State()})
		s.Waiting += min(len(x.Blockers), 1)
		if x.Protected() {
			s.Enforced++
		}
		if x.Protected() && x.Excess > 0 { // a service that is not enforced blocks nothing, so its excess is no news
			s.Excess = append(s.Excess, name)
		}
	}
	if s.Enforced > 0 && report.Pairs != nil {
		s.Reach = exposure.Summary(*report.Pairs, len(s.Excess) > 0)
	}
}

// addNotes adds the accepted calls, the notes that no change has, and the reasons to wait.
func (r *run) addNotes(s *Summary) {
	s.Accepts = r.accepts
	for _, note := range r.Notes() {
		if slices.Contains(r.noted, note.Text) {
			continue
		}
		note.Sentence = r.invoked(note.Sentence)
		s.Notes = append(s.Notes, note)
		if note.Standing {
			s.MoreNotes++
		}
	}
	for _, w := range r.Report.Waits {
		s.Waits = append(s.Waits, r.invoked(r.Report.Sentence(w.Reason)))
	}
	s.Advice = r.invokedAdvice(r.Report.Quoted...)
}

// nextSentence names the command to run next. Once no step remains, that is not the one in the report, where scripts take
// the absence of a next command for the end.
func (r *run) nextSentence() rollout.Sentence {
	if r.Report.Done && len(r.Report.Services) > 0 {
		namespace := cmp.Or(r.Opts.Namespace, r.env.NamespaceFlag())
		if r.Facts.Team { // it can see only one, which the names of the services may have selected
			namespace, _, _ = strings.Cut(r.Report.Services[0].Name, "/")
		}
		see := command.Exposure().Flag("-A")
		if namespace != "" {
			see = command.Exposure().In(namespace)
		}
		inspect := r.Facts.Suggest(advice.Inspect, see)
		if len(r.open) > 0 {
			return r.invoked(rollout.Sayf("Still open: %s. To restrict more, see: %s", enumerate(r.open, "and"), inspect))
		}
		return r.invoked(rollout.Sayf("To check what the services can reach, see: %s", inspect))
	}

	has := func(matches func(*rollout.Step) bool) bool { return slices.ContainsFunc(r.Report.Steps, matches) }
	format := "Next: %s"
	switch {
	case r.Report.Next == "":
		return rollout.Sentence{}
	case len(r.Report.Restarts) == 0 && has(func(s *rollout.Step) bool { return s.Tries() && s.Taken() }):
		format = "When your backups and weekly jobs have run, repeat: %s"
	case len(r.Report.Steps) > 0 && !has(func(s *rollout.Step) bool { return s.State != rollout.Planned }):
		format = "Nothing was changed. Next: %s"
	}
	return r.invoked(rollout.Sayf(format, r.next))
}

// wayBack names the command that reverts the changes of a run that has stopped, if it has made any.
func (r *run) wayBack() rollout.Sentence {
	var undo []advice.Advice
	for _, c := range slices.Backward(r.changes) {
		if a := c.Outcome.Advice; len(a) > 0 && a[0].Purpose == advice.Undo {
			undo = append(undo, a[0])
		}
	}
	if len(undo) == 0 {
		return rollout.Sentence{}
	}
	return rollout.Sayf("Stopped after %s. To revert: %s", cli.Plural(len(undo), "change", "changes"), joined(undo))
}

// joined returns one line that runs some commands with the same purpose. It has the change of the last.
func joined(list []advice.Advice) rollout.Suggestion {
	all := advice.Advice{Purpose: list[0].Purpose}
	var commands []string
	for _, a := range list {
		commands = append(commands, a.Command)
		all.Calls = append(all.Calls, a.Calls...)
		all.Change = a.Change
	}
	all.Command = strings.Join(commands, " && ")
	return rollout.Suggestion{Advice: all}
}
