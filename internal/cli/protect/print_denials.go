package protect

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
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
	if len(unnamed) > 0 {
		r.paragraph()
		r.out().Prose("%s your decision:", cli.Plural(len(unnamed), "call needs", "calls need"))
	}
	for _, d := range shown {
		seen := fmt.Sprintf(" (%s, last %s ago)", cli.Plural(int(max(d.Denied, d.Count)), "time", "times"), cli.Age(d.Last))
		if d.IsLookup() {
			seen = ""
		}
		tone, label := terminal.Loss, "blocked  "
		if d.Passed {
			tone, label = terminal.Warning, "passed  "
		}
		r.out().Toned(tone, label, "%s%s: %s", rollout.EdgeText(r.env.ShowEdge(d.Edge)), seen, d.Reason)
		r.printCommands(d.Commands)
	}
	if more := len(unnamed) - len(shown); more > 0 {
		r.out().Prose("To list %d more calls of these clients: %s", more, terminal.Verbatim("bulkhead review"))
	}
	if !r.Facts.Team {
		r.printAcceptAll(shown)
	}
	if len(shown) > 0 {
		r.paragraph()
	}
}

// printAcceptAll prints one line that allows the calls of trials among those shown.
func (r *run) printAcceptAll(shown []rollout.Denial) {
	var commands []string
	for _, d := range shown {
		if d.KeptByTrial() {
			commands = append(commands, rollout.AllowCommand(d.HeldEdge, r.Facts.Words.Name).Out(r.Opts.Out).String())
		}
	}
	if len(commands) > 1 {
		r.out().Prose("To allow the %d calls that services made in a trial: %s", len(commands), terminal.Verbatim(strings.Join(commands, " && ")))
	}
}

// printSweeps prints one line for the denials of each sweep, and returns the others.
func (r *run) printSweeps(all []rollout.Denial) (others []rollout.Denial) {
	byAlert := map[string][]rollout.Denial{}
	for _, d := range all {
		if d.Sweep == "" || d.OfTrial() {
			others = append(others, d)
		} else {
			byAlert[d.Sweep] = append(byAlert[d.Sweep], d)
		}
	}

	if len(byAlert) > 0 {
		r.paragraph()
	}
	for _, id := range slices.Sorted(maps.Keys(byAlert)) {
		denials := byAlert[id]
		r.out().Warning("sweep   ", "%s tried %s that no policy allows; to cut it off: %s",
			quote.Text(r.env.Show(denials[0].Client)), cli.Plural(len(denials), "port", "ports"), command.Quarantine(id))
	}
	return others
}
