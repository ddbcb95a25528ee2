package changecmd

import (
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/folder"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Decided is the result of "allow" and "deny".
type Decided struct {
	api.Patch                     // its advice also has the commands of Delete and Undo
	Breaks       []api.PreviewRow `json:"breaks,omitempty"`       // the observed calls that "deny" stops
	Denies       []api.PreviewRow `json:"denies,omitempty"`       // those that a mode still lets pass
	Result       *api.ApplyResult `json:"result,omitempty"`       // nil unless something was applied
	Written      []string         `json:"written,omitempty"`      // the files of --out that were written or removed
	RemovedFiles []string         `json:"removedFiles,omitempty"` // those of Written that are gone
	Delete       string           `json:"delete,omitempty"`       // the command that deletes the policies which have left those files
	Undo         string           `json:"undo,omitempty"`

	DryRun   bool   `json:"dryRun,omitempty"`
	Prompted bool   `json:"prompted,omitempty"` // the command has asked, so it has shown the effect as a proposal
	Active   bool   `json:"active,omitempty"`   // the edits are applied, and the nodes have confirmed them
	Done     bool   `json:"done"`               // the command has achieved all that was asked
	Summary  string `json:"summary,omitempty"`  // what the effect does not say about the result

	afterwards []advice.Advice // for Delete or Undo, which follows that of the patch
	accepted   bool            // the daemon has recorded an acceptance beside the files of --out
}

// PrintPatch prints the effect of "allow" or "deny".
func PrintPatch(v cli.View, o Decided) {
	tense := cli.Tense(o.Active && !o.Prompted)
	cli.PrintEffectLines(v, cli.EffectLines(v.Platform, &o.Effect), tense)
	cli.PrintRows(v, "breaks", o.Breaks)
	cli.PrintRows(v, "denies", o.Denies)
	if len(o.Releases) > 0 {
		v.Item("ends   ", "%s", cli.QuarantineOf(v.Platform, o.Releases))
	}
	for _, text := range o.Learn {
		v.Item("learns ", "%s", terminal.Message(v.Invoked(text)))
	}
	for _, text := range o.Notes {
		v.Item("note   ", "%s", terminal.Message(v.Invoked(text)))
	}

	// The grants of addresses have no effect on verdicts, so only their edits show them.
	for _, e := range o.Edits {
		if o.DryRun || e.Namespace == "" {
			folder.PrintDiff(v.W, policy.Key(e.PolicyName).String(), []byte(e.Before), []byte(e.After))
		}
	}
}

// PrintDecided prints the result of "allow" or "deny". If it has prompted, that is the part after [PrintPatch].
func PrintDecided(v cli.View, o Decided) {
	if !o.Prompted {
		PrintPatch(v, o)
	}
	if r := o.Result; r != nil {
		printPolicies(v.Detail(), *r)
		printModes(v.Detail(), *r)
		for _, w := range r.Warnings {
			v.Warning("warning    ", "%s", terminal.Message(v.Invoked(w)))
		}
	}

	printFiles(v, o.Written, o.RemovedFiles, o.Delete)
	if o.Summary != "" {
		v.Prose("%s", o.Summary)
	}
	if undo := commandFor(o.Advice, advice.Undo); undo != "" {
		cli.PrintUndo(v, undo, o.Done)
	}
}
