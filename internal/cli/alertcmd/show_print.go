package alertcmd

import (
	"cmp"
	"fmt"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// PrintIncident prints the result of "alerts show".
func PrintIncident(v cli.View, list []ShownAlert) {
	for i := range list {
		if i > 0 {
			v.Line("")
		}
		printAlert(v, &list[i])
	}

	for _, al := range list {
		if al.Timeline != nil {
			printTimeline(v.Detail(), al.Timeline)
		}
		for _, c := range al.Captures {
			printCapture(v, c)
		}
	}
}

func printAlert(v cli.View, al *ShownAlert) {
	d := cmp.Or(al.Details, &alert.Details{})
	if al.Calls != nil {
		printCalls(v, al)
	}
	v.DetailIf(al.Calls != nil).Prose("%s", al.Reason)
	if al.Kind == alert.Unprotected { // its count is that of the reports about one state
		v.Prose("This was reported %s.", during(al.First, al.Last))
	} else {
		v.DetailIf(al.Calls != nil).Prose("This happened %s %s.", count.Of(al.Count, "time", "times"), during(al.First, al.Last))
	}
	for _, summary := range cli.Names(al.Processes, func(p Process) string { return p.Summary }) {
		v.Prose("A call came from %s.", summary)
	}
	for _, r := range d.Responses {
		v.Item("response   ", "%s  %s", cli.Date(r.Time), terminal.Message(v.Invoked(r.Text)))
	}
	printFacts(v.Detail(), al, d)

	switch {
	case al.Calls != nil:
		printChoices(v, al)
	case al.Advice != "":
		v.Prose("What to do: %s", terminal.Message(v.Invoked(al.Advice)))
	default:
		for _, line := range d.Commands {
			v.Verbatim("What to do: ", v.Invoked(line))
		}
	}

	if len(al.AlsoBlocks) > 0 {
		v.Line("\nDenying these calls would also block")
		cli.PrintRows(v, "breaks", al.AlsoBlocks)
	}
	if al.WouldAdd != nil {
		v.Detail().Line("\nAllowing these calls would add")
		PrintAdditions(v.Detail(), *al.WouldAdd)
	}
}

var callHeadings = map[string]string{
	callsDenied:  "Policy denies these calls:",
	callsNew:     "These calls were not seen while Bulkhead was learning:",
	callsAllowed: "These calls pass now:",
}

func printCalls(v cli.View, al *ShownAlert) {
	v.Prose("%s %s %s.", al.Calls.Client, al.Calls.Outcome, during(al.First, al.Last))
	v.Prose("%s", callHeadings[al.Calls.State])

	w := tabwriter.NewWriter(v.W, 0, 0, 2, ' ', 0)
	for _, c := range al.Calls.List {
		note := ""
		if c.Note != "" {
			note = " (" + c.Note + ")"
		}
		fmt.Fprintf(w, "  %s\t%s%s\n", c.Server, c.Port, note)
	}
	_ = w.Flush() // the stream records the error
	if al.Details.More > 0 {
		v.Line("  and %d more", al.Details.More)
	}

	if job := al.Client.RunOf; job != "" {
		v.Prose("%s", terminal.Message(v.Invoked(directory.RunWarning("The client", job))))
	}
}

// printFacts prints the details of one alert.
func printFacts(v cli.View, al *ShownAlert, d *alert.Details) {
	for _, details := range cli.Names(al.Processes, func(p Process) string { return p.Details }) {
		v.Item("process    ", "%s", details)
	}
	v.Item("alert      ", "%s  %s  %s, seen on %s", al.ID, cli.Toned(string(al.Severity)), al.Kind, al.Node)
	if len(d.Workloads) > 0 {
		names := cli.Names(d.Workloads, func(name string) string { return cli.ShownWorkload(v.Platform, name, al.Client.Service) })
		v.Item("by         ", "%s", strings.Join(names, ", "))
	}
	if !d.Acked.IsZero() {
		v.Item("acked      ", "%s", cli.Date(d.Acked))
	}
	if !al.MutedUntil.IsZero() {
		v.Item("muted      ", "until %s", cli.Date(al.MutedUntil))
	}
	if al.Technique != "" {
		v.Item("technique  ", "https://attack.mitre.org/techniques/%s", strings.ReplaceAll(al.Technique, ".", "/"))
	}
}

// choiceLabels introduce the commands for calls. An undo has none, because the sentence about its change names it.
var choiceLabels = map[advice.Purpose]string{
	advice.Allow:      "If you expect them: ",
	advice.Deny:       "If you do not:      ",
	advice.Record:     "If you expect only the program: ",
	advice.Inspect:    "For details:        ",
	advice.Quarantine: "To cut it off:      ",
}

func printChoices(v cli.View, al *ShownAlert) {
	if al.Calls.AcceptsPrograms {
		v.Prose("Allowing these calls also accepts that the service runs programs that were not in its image.")
	}
	for _, x := range al.Calls.Advice {
		label := choiceLabels[x.Purpose]
		if x.Purpose == advice.Allow && al.Client.Service == policy.NetworkWorld && len(x.Calls) > 0 {
			label = "If you expect " + x.Calls[0].Client + ": "
		}
		if label != "" {
			v.Verbatim(label, x.Command)
		}
	}
	for _, change := range al.Calls.Causes {
		v.Prose("This began with %s.", terminal.Message(v.Invoked(change)))
	}
}

func printTimeline(v cli.View, t *Timeline) {
	header := "FIRST KIND SERVER PORT VERDICT COUNT"
	if t.SeveralClients {
		header = "FIRST KIND CLIENT SERVER PORT VERDICT COUNT"
	}
	var rows [][]string
	for _, e := range t.Events {
		row := []string{cli.Date(e.First), string(e.Kind)}
		if t.SeveralClients {
			row = append(row, v.End(e.Client))
		}
		rows = append(rows, append(row, e.Server, e.Port, e.Verdict, fmt.Sprint(e.Count)))
	}
	v.Line("")
	v.Table(header, rows)
}

func printCapture(v cli.View, c Capture) {
	v.Line("\ncapture    %s on %s, %d bytes", c.Name, c.Node, c.Size)
	if len(c.Packets) > 0 {
		v.Table(packetColumns, c.Packets)
	}
	if c.Empty {
		v.Line("it has no packets")
	}
	if c.More {
		v.Line("more packets follow; to get the file, add --save DIR")
	}
}

// during returns a text such as "on Jan 2, from 00:09:24 to 00:09:30".
func during(first, last time.Time) string {
	day := func(t time.Time) string { return t.Local().Format("Jan 2") }
	switch {
	case day(first) != day(last):
		return fmt.Sprintf("from %s at %s to %s at %s", day(first), cli.Clock(first), day(last), cli.Clock(last))
	case cli.Clock(first) == cli.Clock(last):
		return fmt.Sprintf("on %s at %s", day(first), cli.Clock(first))
	}
	return fmt.Sprintf("on %s, from %s to %s", day(first), cli.Clock(first), cli.Clock(last))
}
