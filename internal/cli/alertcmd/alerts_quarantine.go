package alertcmd

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// alertQuarantine is like "quarantine ALERT", with the defaults and the JSON of earlier releases. It works with their daemons.
func (a *app) alertQuarantine() *cobra.Command {
	var duration time.Duration
	var yes, dryRun bool
	cmd := &cobra.Command{
		Use:               "quarantine ID",
		Short:             "Cut off the workloads of an alert for a while",
		Long:              `Like "bulkhead quarantine ID --for 1h". The quarantine also ends when you acknowledge the alert.`,
		ValidArgsFunction: a.OneOf(a.alertIDs),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 {
				return cli.Usage(cmd, "one alert ID is required")
			}
			id, outcome := args[0], "in quarantine"
			preview, err := a.Client().Quarantine(cmd.Context(), api.QuarantineRequest{Alert: id, For: duration.String(), DryRun: true})
			workloads := cli.Names(preview.Workloads, func(w api.QuarantinedWorkload) string { return w.Name })
			switch {
			case api.HasCode(err, api.NotFound): // an unknown alert, or an earlier daemon, which does not wait for the rules
				outcome = "quarantine requested"
				workloads, err = a.scanners(cmd, id)
			case err == nil && a.PrintsText():
				a.printQuarantinePreview(preview)
			}
			if err != nil {
				return err
			}

			effect := fmt.Sprintf("the connections from and to %s for %s", quote.Text(count.List(workloads, maxNames)), duration)
			if dryRun {
				return a.Print(workloads, func() { fmt.Fprintln(a.Out, "would cut", effect) })
			}
			if !yes {
				if err := a.Confirm("this cuts " + effect); err != nil {
					return err
				}
			}
			r, err := a.Client().MarkAlert(cmd.Context(), api.AlertMark{ID: id, Quarantine: duration.String()})
			if err != nil {
				return err
			}
			text := fmt.Sprintf("%s\nto check it: %s\nto end it: %s", outcome, command.ShowAlert(id), command.AckAlert(id))
			return a.Print(r, func() { fmt.Fprintln(a.Out, a.Suggest(text)) })
		},
	}
	cmd.Flags().DurationVar(&duration, "for", time.Hour, "duration of the quarantine, at most 24h")
	cmd.Flags().BoolVar(&yes, "yes", false, "do not prompt for confirmation")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "list the workloads without cutting them off")
	return cmd
}

// scanners returns the workloads of a port-scan alert, the only kind that an earlier daemon quarantines.
func (a *app) scanners(cmd *cobra.Command, id string) ([]string, error) {
	list, err := a.alertsWith(cmd, id)
	if err != nil {
		return nil, err
	}
	var workloads []string
	for _, al := range list {
		if al.Kind == alert.PortScan && al.Details != nil {
			workloads = append(workloads, al.Details.Workloads...)
		}
	}
	if len(workloads) == 0 {
		return nil, fmt.Errorf("alert %s is not a port scan by a workload", quote.Text(id))
	}
	return workloads, nil
}
