package changecmd

import (
	"slices"
	"strconv"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
)

// Previewed is the result of a dry run.
type Previewed struct {
	api.Preview
	SideEffects []string `json:"sideEffects,omitempty"` // the unintended consequences that no other field states
}

// Review has the parts of a preview that a command shows before it applies the change.
type Review struct {
	Preview  Previewed `json:"preview,omitzero"`
	Prompted bool      `json:"prompted,omitempty"` // the command has asked, so it has shown the effect as a proposal
}

// Applied is the result of a change.
type Applied struct {
	api.ApplyResult
	Review
	Done   bool            `json:"done"`             // it is active on all awaited nodes, and needs no confirmation
	Lifted bool            `json:"lifted,omitempty"` // it has ended the emergency switch
	Waived int             `json:"waived,omitempty"` // after a lift: the calls that passed under the switch, and need a decision
	Advice []advice.Advice `json:"advice,omitempty"`
}

// PrintReview prints the warnings about a change and, before a prompt, all that the user needs for the answer.
func PrintReview(v cli.View, r Review) {
	p := r.Preview
	cli.PrintWarnings(v, p.SideEffects)
	if r.Prompted {
		cli.PrintEffect(v, p.Effect, cli.Proposed)
	}
	cli.PrintCaveats(v, p.Risks, p.Incomplete)
	cli.PrintWarnings(v, p.Warnings)
	if r.Prompted {
		for _, name := range p.Removed {
			v.Line("would remove  %s", cli.ShownPolicy(v.Platform, name))
		}
		for _, m := range cli.ShownModes(v.Platform, p.Modes, p.DisplayModes) {
			v.Line("would set     %s", m)
		}
	}

	cli.PrintRows(v, "breaks", p.Breaks)
	if fresh, text := cli.Denials(p.Denies); text != "" {
		cli.PrintRows(v, "denies", fresh)
		v.Prose("nothing breaks now; %s", text)
	}
}

// PrintApplied prints the rest of a change, after [PrintReview].
func PrintApplied(v cli.View, r Applied) {
	if !r.Prompted {
		cli.PrintEffect(v, r.Preview.Effect, cli.Made)
	}
	printPolicies(v, r.ApplyResult)
	printModes(v, r.ApplyResult)
	printOutcome(v, r)
}

// printOutcome prints where a change is active, and how to go on.
func printOutcome(v cli.View, r Applied) {
	for _, w := range r.Preview.newWarnings(r.Warnings) {
		v.Warning("warning    ", "%s", terminal.Message(v.Invoked(w)))
	}
	switch {
	case !r.Kubernetes:
		v.Detail().Line("change %d has reached %s", r.Generation, cli.Plural(r.Workloads, v.Pod(), v.Pod()+"s"))
	case len(r.Created)+len(r.Changed)+len(r.Unchanged)+len(r.Removed)+len(r.Modes) == 0:
		v.Detail().Line("nothing to change")
	}
	cli.PrintActive(v, r.Nodes)

	if r.Waived > 0 {
		calls := cli.Plural(r.Waived, "call that passed under the switch needs", "calls that passed under the switch need")
		v.Prose("%s a decision; see: %s", calls, terminal.Verbatim(commandFor(r.Advice, advice.Inspect)))
	}
	switch undo := commandFor(r.Advice, advice.Undo); {
	case r.Undone != 0 && r.Done:
		v.Line("Done. Change %s is undone.", command.ChangeName(r.Undone))
	case r.Undone != 0:
		v.Line("Change %s is undone.", command.ChangeName(r.Undone))
	case undo != "":
		if r.Lifted {
			v.Prose("Reverting this change turns the emergency switch on again, which allows all traffic.")
		}
		cli.PrintUndo(v, undo, r.Done)
	}
}

// newWarnings returns the warnings of a result that its preview has not shown.
func (p Previewed) newWarnings(warnings []string) []string {
	return slices.DeleteFunc(slices.Clone(warnings), func(w string) bool {
		return slices.Contains(p.Warnings, w) || slices.Contains(p.SideEffects, w)
	})
}

// commandFor returns the first suggested command that has a purpose, or "".
func commandFor(list []advice.Advice, purpose advice.Purpose) string {
	if i := slices.IndexFunc(list, func(a advice.Advice) bool { return a.Purpose == purpose }); i >= 0 {
		return list[i].Command
	}
	return ""
}

func printPolicies(v cli.View, r api.ApplyResult) {
	for _, part := range []struct {
		word  string
		names []string
	}{{"created", r.Created}, {"changed", r.Changed}, {"unchanged", r.Unchanged}, {"removed", r.Removed}} {
		for _, name := range part.names {
			v.Line("%-9s  %s", part.word, cli.ShownPolicy(v.Platform, name))
		}
	}
}

func printModes(v cli.View, r api.ApplyResult) {
	for _, m := range cli.ShownModes(v.Platform, r.Modes, r.DisplayModes) {
		v.Line("mode       %s", m)
	}
}

// unapplied ends the output of a change that was only written to files.
const unapplied = "The active policies are unchanged until you commit or apply the files."

// printFiles lists the files of --out that a command has written or removed, and the command that deletes the policies
// which have left them.
func printFiles(v cli.View, files, removed []string, deletion string) {
	for _, file := range files {
		verb := "wrote"
		if slices.Contains(removed, file) {
			verb = "removed"
		}
		v.Line("%s  %s", verb, file)
	}
	if deletion != "" {
		v.Line("note   a removed policy stays active unless your tool prunes it; after applying the files, run: %s", deletion)
	}
}

// shownCause returns the cause of a change, in which the number of an undone change has its short form.
func shownCause(cause string) string {
	n, err := strconv.ParseUint(cause[strings.LastIndex(cause, " ")+1:], 10, 64)
	if err != nil || cause != policyhistory.UndoCause(n) {
		return cause
	}
	return policyhistory.CauseUndo + " of " + command.ChangeName(n)
}
