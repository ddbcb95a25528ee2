package alertcmd

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// alertQuarantine is like "quarantine ALERT", with the defaults and the JSON of earlier releases. It works with their daemons.
func (a *app) alertQuarantine() *cobra.Command {
	var f quarantineFlags
	cmd := &cobra.Command{
		Use:               "quarantine ID",
		Short:             "Cut off the workloads of an alert for a while",
		Long:              `Like "bulkhead quarantine ID --for 1h". The quarantine also ends when you acknowledge the alert.`,
		ValidArgsFunction: a.OneOf(a.alertIDs),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 {
				return cli.Usage(cmd, "one alert ID is required")
			}
			return a.quarantineAlert(cmd, args[0], f)
		},
	}
	cmd.Flags().DurationVar(&f.duration, "for", time.Hour, "duration of the quarantine, at most 24h")
	cmd.Flags().BoolVar(&f.yes, "yes", false, "do not prompt for confirmation")
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "list the workloads without cutting them off")
	return cmd
}

// AlertQuarantine is the result of "alerts quarantine". With --dry-run, the result is a list of workloads instead.
type AlertQuarantine struct {
	api.AlertMarked
	Confirmed bool            `json:"confirmed"` // the rules are active; an earlier daemon does not wait for them
	Advice    []advice.Advice `json:"advice"`
}

func (a *app) quarantineAlert(cmd *cobra.Command, id string, f quarantineFlags) error {
	preview, err := a.Client().Quarantine(cmd.Context(), api.QuarantineRequest{Alert: id, For: f.duration.String(), DryRun: true})
	workloads := cli.Names(preview.Workloads, func(w api.QuarantinedWorkload) string { return w.Name })
	isOlderDaemon := api.HasCode(err, api.NotFound) // or the alert is unknown
	switch {
	case isOlderDaemon:
		workloads, err = a.scanners(cmd, id)
	case err == nil && a.PrintsText(): // the released JSON has no place for it, so it belongs to the prompt
		err = cli.RenderPart(a.Env, a.Err, preview, printQuarantinePreview)
	}
	if err != nil {
		return err
	}

	if f.dryRun {
		return cli.Render(a.Env, workloads, func(v cli.View, workloads []string) { v.Prose("would cut %s", connectionsOf(v.Platform, workloads)) })
	}
	if !f.yes {
		if err := a.Confirm(fmt.Sprintf("this cuts %s for %s", quote.Text(connectionsOf(a.Platform(), workloads)), f.duration)); err != nil {
			return err
		}
	}
	marked, err := a.Client().MarkAlert(cmd.Context(), api.AlertMark{ID: id, Quarantine: f.duration.String()})
	if err != nil {
		return err
	}

	release := command.Release(id)
	if isOlderDaemon {
		release = command.AckAlert(id)
	}
	return cli.Render(a.Env, AlertQuarantine{AlertMarked: marked, Confirmed: !isOlderDaemon, Advice: []advice.Advice{
		{Command: a.Platform().Invoked(command.ShowAlert(id).String()), Purpose: advice.Inspect},
		{Command: a.Platform().Invoked(release.String()), Purpose: advice.Release, Services: servicesOf(preview.Workloads)},
	}}, PrintAlertQuarantine)
}

func connectionsOf(p cli.Platform, workloads []string) string {
	names := cli.Names(workloads, func(name string) string { return p.Choose(name, strings.TrimPrefix(name, policy.DefaultNamespace+"/")) })
	return "the connections from and to " + count.List(names, maxNames)
}

// PrintAlertQuarantine prints the result of "alerts quarantine".
func PrintAlertQuarantine(v cli.View, r AlertQuarantine) {
	if r.Confirmed {
		v.Line("in quarantine")
	} else {
		v.Line("quarantine requested")
	}
	labels := map[advice.Purpose]string{advice.Inspect: "to check it: ", advice.Release: "to end it: "}
	for _, x := range r.Advice {
		v.Verbatim(labels[x.Purpose], x.Command)
	}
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
