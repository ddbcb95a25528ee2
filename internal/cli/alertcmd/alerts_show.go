package alertcmd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
)

func (a *app) alertShow() *cobra.Command {
	var save string
	cmd := &cobra.Command{
		Use:               "show ID",
		Short:             "Show what happened in an alert, and what to do about it",
		Args:              cli.ArgCount("one alert ID", 1),
		ValidArgsFunction: a.OneOf(a.alertIDs),
		RunE: func(cmd *cobra.Command, args []string) error {
			if save == "" && cmd.Flags().Changed("save") {
				return cli.Usage(cmd, "--save: want a folder")
			}
			list, err := a.alertsWith(cmd, args[0])
			if err != nil {
				return err
			}
			if err := a.Print(list, func() { a.printIncident(cmd, list) }); err != nil || save == "" {
				return err
			}
			return a.saveCaptures(cmd.Context(), list, save)
		},
	}
	cmd.Flags().StringVar(&save, "save", "", "copy the alert's packet captures from their nodes to this folder")
	_ = cmd.MarkFlagDirname("save")
	return a.Everyday(cmd, "also show the rules that decided, the timeline, and the rules that would allow it")
}

// alertsWith returns the alerts that have an ID.
func (a *app) alertsWith(cmd *cobra.Command, id string) ([]alert.Alert, error) {
	all, err := a.listAlerts(cmd, &alertFilter{all: true, in: a.InNamespace})
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(al alert.Alert) bool {
		hasID := al.ID == id || (al.Details != nil && al.Details.ClientID == id)
		return !hasID
	})
	if len(all) == 0 {
		return nil, fmt.Errorf("alert %s: not known; list alerts with: bulkhead alerts --all", quote.Text(id))
	}
	return all, nil
}

// printIncident prints the alerts that share an ID, and the commands that decide them.
func (a *app) printIncident(cmd *cobra.Command, list []alert.Alert) {
	for i := range list {
		if i > 0 {
			fmt.Fprintln(a.Out)
		}
		a.printAlert(&list[i], len(list) > 1)
	}

	if !a.Brief() {
		a.printTimeline(list)
		if slices.ContainsFunc(list, func(al alert.Alert) bool { return !al.OnlyQuarantined() }) {
			a.printRules(cmd, list[0].ID, subjectsOf(list))
		}
	}
	a.printCaptures(cmd.Context(), list)
	a.printOtherBreaks(cmd.Context(), list)
}

func (a *app) printAlert(al *alert.Alert, sharesID bool) {
	out, d := a.Stdout(), cmp.Or(al.Details, &alert.Details{})
	inSentences := a.Brief() && isDecidable(al)
	if inSentences {
		a.printCalls(al)
	} else {
		out.Prose("%s", al.Reason)
		out.Prose("This happened %s %s.", count.Of(al.Count, "time", "times"), during(al.First, al.Last))
	}
	for _, p := range a.processesOf(al) {
		if inSentences {
			out.Prose("A call came from %s.", p)
		} else {
			out.Item("process    ", "%s", p)
		}
	}
	for _, r := range d.Responses {
		out.Item("response   ", "%s  %s", cli.Date(r.Time), terminal.Message(r.Text))
	}
	if !a.Brief() {
		a.printFacts(al, d)
	}
	if inSentences {
		a.printChoices(al, sharesID)
	} else if al.Advice != "" {
		out.Prose("What to do: %s", terminal.Message(al.Advice))
	}
}

// printFacts prints the details of one alert.
func (a *app) printFacts(al *alert.Alert, d *alert.Details) {
	out := a.Stdout()
	out.Item("alert      ", "%s  %s  %s, seen on %s", al.ID, cli.Toned(string(al.Severity)), al.Kind, al.Node)
	if len(d.Workloads) > 0 {
		out.Item("by         ", "%s", strings.Join(d.Workloads, ", "))
	}
	if !d.Acked.IsZero() {
		out.Item("acked      ", "%s", cli.Date(d.Acked))
	}
	if d.Muted.After(time.Now()) {
		out.Item("muted      ", "until %s", cli.Date(d.Muted))
	}
	if al.Technique != "" {
		out.Item("technique  ", "https://attack.mitre.org/techniques/%s", strings.ReplaceAll(al.Technique, ".", "/"))
	}
}

// processesOf describes the distinct processes that made the calls of an alert.
func (a *app) processesOf(al *alert.Alert) (out []string) {
	add := func(p *flow.Process) {
		switch {
		case p == nil:
		case !a.Brief() || p.NotInImage != "" || p.Container != "": // an investigation needs all of it
			out = appendNew(out, p.String())
		case p.Command != "" && p.User != "":
			out = appendNew(out, p.Command+", running as "+p.User)
		case p.Command != "":
			out = appendNew(out, p.Command)
		}
	}
	add(al.Client.Process)
	if al.Details != nil {
		for _, e := range al.Details.Edges {
			add(e.Process)
		}
	}
	return out
}

// printRules prints the rules that would allow the connections of an alert, if a policy can allow them.
func (a *app) printRules(cmd *cobra.Command, id string, subjects []string) {
	change, err := a.Client().AlertChange(cmd.Context(), api.AlertChangeRequest{ID: id, Allow: true, Servers: subjects})
	if err != nil || len(change.Rules) == 0 {
		return
	}
	fmt.Fprintf(a.Out, "\n%s would add\n", command.AllowAlert(id, subjects...))
	a.printAdditions(change)
}

// subjectsOf returns the subjects of alerts, each once.
func subjectsOf(list []alert.Alert) (out []string) {
	for i := range list {
		out = appendNew(out, list[i].Subjects()...)
	}
	return out
}
