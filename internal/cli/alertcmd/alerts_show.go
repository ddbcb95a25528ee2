package alertcmd

import (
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
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

func (a *app) alertShow() *cobra.Command {
	var save string
	cmd := &cobra.Command{
		Use:               "show ID",
		Short:             "Show an alert's details, timeline and packets, and the rules that would allow it",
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
	return cmd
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

// printIncident prints the alerts that share an ID, their timeline, and the rules that would allow them.
func (a *app) printIncident(cmd *cobra.Command, list []alert.Alert) {
	for i := range list {
		if i > 0 {
			fmt.Fprintln(a.Out)
		}
		a.printAlert(&list[i])
	}
	a.printTimeline(list)
	a.printCaptures(cmd.Context(), list)
	if slices.ContainsFunc(list, func(al alert.Alert) bool { return !al.OnlyQuarantined() }) {
		a.printRules(cmd, list[0].ID, subjectsOf(list))
	}
	a.printOtherBreaks(cmd.Context(), list)
}

func (a *app) printAlert(al *alert.Alert) {
	w := a.Out
	a.Stdout().Prose("%s  %s  %s", al.ID, cli.Toned(string(al.Severity)), al.Kind)
	a.Stdout().Prose("%s", al.Reason)
	if d := al.Details; d != nil {
		if len(d.Workloads) > 0 {
			names := cli.Names(d.Workloads, func(name string) string { return a.ShowWorkload(name, al.Client.Service) })
			a.Stdout().Item("by         ", "%s", strings.Join(names, ", "))
		}
		if !d.Acked.IsZero() {
			fmt.Fprintf(w, "acked      %s\n", cli.Date(d.Acked))
		}
		for _, r := range d.Responses {
			fmt.Fprintf(w, "response   %s  %s\n", cli.Date(r.Time), quote.Text(r.Text))
		}
		if d.Muted.After(time.Now()) {
			fmt.Fprintf(w, "muted      until %s\n", cli.Date(d.Muted))
		}
	}
	times := cli.Plural(int(al.Count), "time", "times")
	fmt.Fprintf(w, "seen       %s, %s to %s, on %s\n", times, cli.Date(al.First), cli.Date(al.Last), al.Node)
	for _, p := range processesOf(al) {
		fmt.Fprintf(w, "process    %s\n", quote.Text(p))
	}
	if al.Technique != "" {
		fmt.Fprintf(w, "technique  https://attack.mitre.org/techniques/%s\n", strings.ReplaceAll(al.Technique, ".", "/"))
	}
	if al.Advice != "" {
		fmt.Fprintf(w, "do         %s\n", quote.Text(al.Advice))
	}
}

// processesOf returns the distinct processes that opened the connections of an alert.
func processesOf(al *alert.Alert) (out []string) {
	add := func(p *flow.Process) {
		if p != nil && !slices.Contains(out, p.String()) {
			out = append(out, p.String())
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
		for _, s := range list[i].Subjects() {
			if !slices.Contains(out, s) {
				out = append(out, s)
			}
		}
	}
	return out
}
