package alertcmd

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

func (a *app) alertQuarantine() *cobra.Command {
	var duration time.Duration
	var yes, dryRun bool
	cmd := &cobra.Command{
		Use:   "quarantine ID",
		Short: "Cut off the workloads of a port-scan alert for a while",
		Long: `Cut off the workloads of a port-scan alert. They reach nothing, and lose all clients but their node.
Their nodes confirm the quarantine in the alert. It ends after --for, or when you acknowledge the alert.`,
		ValidArgsFunction: a.OneOf(a.alertIDs),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 {
				return cli.Usage(cmd, "one alert ID is required")
			}
			id := args[0]
			if !yes || dryRun {
				workloads, err := a.scanners(cmd, id)
				if err != nil {
					return err
				}
				names := quote.Text(strings.Join(workloads, ", "))
				effect := fmt.Sprintf("the connections from and to %s for %s", names, duration)
				if dryRun {
					return a.Print(workloads, func() { fmt.Fprintln(a.Out, "would cut", effect) })
				}
				if err := a.Confirm("this cuts " + effect); err != nil {
					return err
				}
			}
			r, err := a.Client().MarkAlert(cmd.Context(), api.AlertMark{ID: id, Quarantine: duration.String()})
			if err != nil {
				return err
			}
			text := fmt.Sprintf("quarantine requested\nto check it: %s\nto end it: %s", command.ShowAlert(id), command.AckAlert(id))
			return a.Print(r, func() { fmt.Fprintln(a.Out, a.Suggest(text)) })
		},
	}
	cmd.Flags().DurationVar(&duration, "for", time.Hour, "duration of the quarantine, at most 24h")
	cmd.Flags().BoolVar(&yes, "yes", false, "do not prompt for confirmation")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "list the workloads without cutting them off")
	return cmd
}

// scanners returns the workloads of a port-scan alert.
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
