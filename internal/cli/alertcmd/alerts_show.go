package alertcmd

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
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
			if err := cli.Render(a.Env, a.incidentOf(cmd.Context(), list), PrintIncident); err != nil || save == "" {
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

// subjectsOf returns the subjects of alerts, each once.
func subjectsOf(list []alert.Alert) (out []string) {
	for i := range list {
		out = appendNew(out, list[i].Subjects()...)
	}
	return out
}
