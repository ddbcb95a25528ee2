package alertcmd

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

func (a *app) alertAck() *cobra.Command {
	var filter alertFilter
	var message string
	var all, yes bool
	cmd := &cobra.Command{
		Use:   "ack ID... | --all [FILTER...]",
		Short: "Acknowledge alerts, so that they are sent again only if they escalate",
		Long: `Acknowledge alerts, so that they are sent again only if they escalate. Their blocked calls leave "protect", "review"
and the map until they occur again. No rule is written.

An ID also ends the quarantine of its alert; the command says so, and asks on a terminal. With --all, it takes the alerts
that "bulkhead alerts" lists with the same filters, except for those that have a quarantine.`,
		Example: `  bulkhead alerts ack jwvnch
  bulkhead alerts ack --all -n shop --since 1h -m "segmentation test"`,
		ValidArgsFunction: a.OneOf(a.alertIDs),
		RunE: func(cmd *cobra.Command, ids []string) error {
			filtered := slices.ContainsFunc([]string{"kind", "severity", "service", "since"}, cmd.Flags().Changed)
			m := api.AlertMark{Ack: true, Message: message}
			switch {
			case len(ids) > 0 && (all || filtered):
				return cli.Usage(cmd, "want either alert IDs, or --all with filters")
			case all:
				return a.ackListed(cmd, &filter, m)
			case len(ids) == 0:
				return cli.Usage(cmd, "at least one alert ID is required, or --all")
			}

			for _, flag := range []string{"namespace", "all-namespaces"} {
				if cmd.Flags().Changed(flag) {
					a.Warn("this command ignores --%s", flag)
				}
			}
			if err := a.ConfirmReleases(a.releasesOf(cmd.Context(), ids), yes); err != nil {
				return err
			}
			return a.mark(cmd, marksOf(ids, m))
		},
	}
	filter.flags(a, cmd)
	cmd.Flags().BoolVar(&all, "all", false, "acknowledge all open alerts that pass the filters")
	cmd.Flags().BoolVar(&yes, "yes", false, "do not prompt before a quarantine ends")
	cmd.Flags().StringVarP(&message, "message", "m", "", "reason to record in the audit log")
	return cmd
}

// releasesOf returns the workloads whose quarantines end if some alerts are acknowledged. The acknowledgement itself
// reports any error.
func (a *app) releasesOf(ctx context.Context, ids []string) (out []api.QuarantinedWorkload) {
	for _, m := range marksOf(ids, api.AlertMark{Preview: true}) {
		r, err := a.RawClient().MarkAlert(ctx, m)
		if api.HasCode(err, api.BadRequest) { // an older daemon has no preview
			return a.listedReleases(ctx, ids)
		}
		if r.Releases != nil {
			out = append(out, *r.Releases...)
		}
	}
	return out
}

func (a *app) listedReleases(ctx context.Context, ids []string) (out []api.QuarantinedWorkload) {
	list, _ := a.RawClient().Quarantines(ctx)
	for _, q := range list.Quarantines {
		if slices.Contains(ids, q.Alert) {
			out = append(out, q.Workloads...)
		}
	}
	return out
}

// ackListed acknowledges the alerts that pass a filter, and no others with the same IDs.
func (a *app) ackListed(cmd *cobra.Command, filter *alertFilter, m api.AlertMark) error {
	if err := filter.check(a, cmd); err != nil {
		return err
	}
	list, err := a.listAlerts(cmd, filter)
	if err != nil {
		return err
	}
	if len(list) == 0 {
		a.Stderr().Prose("No alerts were found.")
		return nil
	}

	var marks []api.AlertMark
	for _, incident := range incidents(list) {
		m.ID, m.Listed = list[incident[0]].ID, nil
		for _, i := range incident {
			m.Listed = append(m.Listed, api.ListedAlert{Kind: string(list[i].Kind), First: list[i].First})
		}
		marks = append(marks, m)
	}
	return a.mark(cmd, marks)
}
