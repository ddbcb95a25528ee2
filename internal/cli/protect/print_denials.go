package protect

import (
	"fmt"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
)

// printDenials prints the denials that no blocker has named.
func (r *run) printDenials() {
	var unnamed []rollout.Denial
	for _, d := range r.printSweeps(r.Report.Denials) {
		if !r.Report.HasBlocker(func(b rollout.Blocker) bool { return rollout.SameEdge(b.Edge, d.Edge) }) {
			unnamed = append(unnamed, d)
		}
	}
	shown := rollout.FirstDenials(unnamed)
	for _, d := range shown {
		seen := fmt.Sprintf(" (%s, last %s ago)", cli.Plural(int(max(d.Denied, d.Count)), "time", "times"), cli.Age(d.Last))
		if d.IsLookup() {
			seen = ""
		}
		tone, label := terminal.Loss, "denied  "
		waiver := flow.Waiver(d.Waiver)
		passesNow := r.Facts.Team && d.State == rollout.StateHeld // even if it was denied before the trial
		if (waiver == flow.ByTemporaryRule || waiver == flow.BySharedAddress) && (d.Denied == 0 || passesNow) {
			tone, label = terminal.Warning, "passed  "
		}
		r.paragraph()
		r.out().Toned(tone, label, "%s%s: %s", rollout.EdgeText(r.env.ShowEdge(d.Edge)), seen, d.Reason)
		r.printCommands(d.Commands)
	}
	if more := len(unnamed) - len(shown); more > 0 {
		r.paragraph()
		r.out().Prose("to list %d more denials of these clients: %s", more, terminal.Verbatim("bulkhead review"))
	}
	if !r.Facts.Team {
		r.printAcceptAll(shown)
	}
}

// printAcceptAll prints one line that allows the held connections among those shown.
func (r *run) printAcceptAll(shown []rollout.Denial) {
	var commands []string
	for _, d := range shown {
		if d.State == rollout.StateHeld && d.Waiver != "" && d.Rule == "" && d.Sweep == "" && !d.UnknownPod {
			commands = append(commands, rollout.AllowCommand(d.HeldEdge, r.Facts.Words.Name).Out(r.Opts.Out).String())
		}
	}
	if len(commands) > 1 {
		r.paragraph()
		r.out().Prose("to allow the %d that passed: %s", len(commands), terminal.Verbatim(strings.Join(commands, " && ")))
	}
}
