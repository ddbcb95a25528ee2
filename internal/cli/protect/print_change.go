package protect

import (
	"fmt"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
)

// printPlan prints a change before it is made.
func printPlan(v cli.View, c *Change) {
	if c.Position > 1 {
		v.Line("")
	}
	v.Item("Plan: ", "%s.", c.Title)
	printContent(v, c)
}

// editTones has the tone of each kind of edit that has one.
var editTones = map[string]terminal.Tone{
	"removes": terminal.Loss, "adds": terminal.Gain, "lifts": terminal.Warning, "keeps": terminal.Warning, "stops": terminal.Warning,
}

// printContent is printPlan without the title, which a terminal has in its prompt.
func printContent(v cli.View, c *Change) {
	printCalls(v, c.Calls)
	if len(c.Silent) > 0 {
		v.Prose("%s may call nothing.", rollout.List(c.Silent))
	}

	for _, e := range c.Edits {
		label := e.Kind + ": "
		if e.Kind == "rule" { // its text begins with its basis
			label = indent
		}
		v.DetailIf(e.Detail).Toned(editTones[e.Kind], label, "%s", e.Text)
	}
	printEffect(v, c.Effect)

	for _, s := range c.Notes {
		v.Item("note: ", "%s", s.Layout())
	}
	for _, s := range c.Risks {
		v.Warning("risk: ", "%s", s.Layout())
	}
	for _, s := range c.Accepted {
		v.Warning("accepted: ", "%s", s.Layout())
	}
	printOutlook(v, c)
}

// printCalls prints the table of calls. Unlike [cli.View.Table], it wraps long rows.
func printCalls(v cli.View, table CallTable) {
	if len(table.Rows) == 0 {
		return
	}
	const header = "CLIENT"
	width := len(header)
	for _, row := range table.Rows {
		width = max(width, len(row.Client))
	}

	v.DetailIf(table.Rows[0].Detail).Item(fmt.Sprintf("%-*s  ", width, header), "MAY CALL")
	for _, row := range table.Rows {
		var servers []string
		for _, s := range row.Servers {
			ports := cli.Names(s.Ports, func(p AllowedPort) string {
				if p.Unseen {
					return p.Name + "*"
				}
				return p.Name
			})
			servers = append(servers, s.Server+" "+strings.Join(ports, ", "))
		}
		v.DetailIf(row.Detail).Item(fmt.Sprintf("%-*s  ", width, row.Client), "%s", strings.Join(servers, "; "))
	}
	v.CountDetails("Rules for calls that were seen: ", table.Details)

	for _, f := range table.Footnotes {
		v.Item("* ", "More than was seen for %s. %s", services(f.Services), strings.Join(f.Reasons, " "))
	}
	v.Line("")
}

func printEffect(v cli.View, effect []EffectLine) {
	tones := map[string]terminal.Tone{effectKinds[terminal.Gain]: terminal.Gain, effectKinds[terminal.Loss]: terminal.Loss}
	var lines []cli.EffectLine
	for _, l := range effect {
		lines = append(lines, cli.EffectLine{Tone: tones[l.Kind], Text: l.Text, Detail: l.Detail, Caveat: l.Caveat})
	}
	cli.PrintEffectLines(v, lines, cli.Proposed)
}

// missingCalls has a sentence for each risk that some calls were not seen.
var missingCalls = map[string]string{
	rollout.RiskTraffic: "%s had little traffic, so calls may be missing.",
	rollout.RiskStart:   "Bulkhead has not seen %s start, so calls may be missing.",
	rollout.RiskJob:     "Not every job of %s has run, so calls may be missing.",
}

// printOutlook says whether calls may be missing, and what happens to them.
func printOutlook(v cli.View, c *Change) {
	if c.Tried != nil {
		v.Prose("%s", triedText(*c.Tried))
	}
	for _, x := range c.Unready {
		v.Prose(missingCalls[x.Risk], services(x.Services))
	}
	if c.BlocksMissing {
		v.Prose("Missing calls will be blocked.")
	}
	if c.AlertsMissing {
		v.Prose("In mode alert, a missing call still passes, and raises an alert.")
	}
}

func triedText(t rollout.Tried) string {
	if !t.Recorded {
		return "The history does not show how long these policies were tried, so a nightly job may not have been seen."
	}
	text := "No call was missing in " + formatSeconds(t.ObservedSeconds) + "."
	if t.Short {
		text += " That is too short to see a nightly job."
	}
	if t.MissedSeconds > 0 {
		text += " Calls were not observed for another " + formatSeconds(t.MissedSeconds) + ", which is a gap in the history."
	}
	if len(t.NotRun) > 0 {
		text += " No run of " + rollout.List(t.NotRun) + " was seen with these policies."
	}
	return text
}

// formatSeconds formats a number of seconds, rounded down.
func formatSeconds(seconds int64) string {
	const day = 24 * time.Hour
	switch d := time.Duration(seconds) * time.Second; {
	case d < time.Minute:
		return cli.Plural(int(seconds), "second", "seconds")
	case d < 2*time.Hour:
		return cli.Plural(int(d.Minutes()), "minute", "minutes")
	case d < day:
		return cli.Plural(int(d.Hours()), "hour", "hours")
	default:
		return cli.Plural(int(d/day), "day", "days")
	}
}

func printOutcome(v cli.View, o Outcome) {
	for _, line := range o.Files {
		v.Line("%s", line)
	}
	if o.Refusal != "" {
		v.Verbatim("", o.Refusal)
		v.Line("")
		printYAML(v, o.YAML)
	}

	text := map[rollout.State]string{rollout.Applied: "Done.", rollout.Recorded: "This is recorded, but it affects no call."}[o.State]
	switch {
	case text == "":
	case len(o.Advice) == 0:
		v.Prose("%s", text)
	case o.Advice[0].Purpose == advice.Undo:
		v.Prose("%s To revert this change: %s", text, terminal.Verbatim(o.Advice[0].Command))
	default:
		v.Prose("%s To revert this change, see: %s", text, terminal.Verbatim(o.Advice[0].Command))
	}
}

func printYAML(v cli.View, text string) {
	for line := range strings.Lines(text) {
		v.Line("%s%s", indent, quote.Text(strings.TrimSuffix(line, "\n")))
	}
}
