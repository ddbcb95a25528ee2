package changecmd

import (
	"cmp"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// RevertedFiles is the result of "undo --out".
type RevertedFiles struct {
	Previewed
	Written      []string        `json:"written"`
	RemovedFiles []string        `json:"removedFiles,omitempty"` // those of Written that are gone
	Delete       string          `json:"delete,omitempty"`       // see [Decided]
	Advice       []advice.Advice `json:"advice,omitempty"`
}

// PrintReversal prints what an undo would do, for a dry run or before a prompt.
func PrintReversal(v cli.View, p Previewed) {
	printReverted(v, "This would revert", p.Reversal.Change)
	cli.PrintWarnings(v, p.SideEffects)
	cli.PrintPreview(v, p.Preview)
}

// PrintUndone prints an undo. If it has prompted, that is the part after [PrintReversal].
func PrintUndone(v cli.View, r Applied) {
	p := r.Preview
	if !r.Prompted {
		printReverted(v, "This reverts", p.Reversal.Change)
		cli.PrintWarnings(v, p.SideEffects)
		cli.PrintEffect(v, p.Effect, cli.Made)
		cli.PrintFindings(v, p.Preview)
	}

	// The policies are a detail, unless nothing else shows what has changed.
	isShown := r.Prompted || len(r.Modes) > 0 || p.Effect != nil && len(p.Effect.Changes) > 0
	printPolicies(v.DetailIf(isShown), r.ApplyResult)
	printModes(v.DetailIf(r.Prompted), r.ApplyResult)
	printOutcome(v, r)
}

// PrintRevertedFiles prints the result of "undo --out".
func PrintRevertedFiles(v cli.View, r RevertedFiles) {
	printReverted(v, "The files now revert", r.Reversal.Change)
	cli.PrintWarnings(v, r.SideEffects)
	cli.PrintPreview(v, r.Preview)
	printFiles(v, r.Written, r.RemovedFiles, r.Delete)
	v.Prose(unapplied)
}

func printReverted(v cli.View, beginning string, g api.Generation) {
	v.Prose("%s change %s (%s), made by %s on %s.",
		beginning, command.ChangeName(g.Number), cmp.Or(g.Message, shownCause(g.Cause)), g.Who, cli.Date(g.Time))
}
