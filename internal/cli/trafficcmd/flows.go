package trafficcmd

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

var verdicts = []string{"allow", "alert", "deny"}

func (a *app) flows() *cobra.Command {
	var flags flowFlags
	var follow bool
	cmd := a.Listing(&cobra.Command{
		Use:   "flows",
		Short: "List the recent connections of all nodes, newest last",
		Long: `List the recorded connections of all nodes, newest last, with the rule and the change that decided them.

Without --since, the list has the newest 5000 rows of 24 hours. A row sums the equal connections of a few minutes.
Without --since and --until, each recent flow has a row with its own time, so a repeated denial is the newest row.
The table joins the reports of both ends; -o json, yaml and csv have both. The period and its gaps go to stderr.`,
		Example: "  bulkhead flows --verdict deny\n  bulkhead flows --since 02:30 --until 03:30 --port 5432\n  bulkhead flows --since 7d -o csv",
		Args:    cli.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return a.runFlows(cmd, flags, follow) },
	})
	cli.AddOutputFormat(cmd, "csv")
	f := cmd.Flags()
	f.BoolVarP(&follow, "follow", "f", false, "stream new flows, after those of --since")
	f.StringVar(&flags.since, "since", "", "start of the period, such as 90m, 7d, 03:00 or 2026-01-31T03:00")
	f.StringVar(&flags.until, "until", "", "end of the period, in the same forms (default: now)")
	f.StringVar(&flags.Service, "service", "", "only flows involving this service")
	f.StringVar(&flags.address, "address", "", "only flows involving this address or CIDR block")
	f.StringVar(&flags.port, "port", "", "only flows to this port, such as 5432, UDP/53 or lookup")
	f.StringVar(&flags.policy, "policy", "", "only flows that this policy decided")
	f.StringVar(&flags.Verdict, "verdict", "", "only flows whose stricter end has this verdict: allow, alert or deny")
	f.IntVar(&flags.Limit, "limit", 0, "maximum number of recent flows (0 for all)")
	cli.Complete(cmd, "verdict", verdicts...)
	a.CompleteServices(cmd, "service")
	cmd.AddCommand(a.flowsExport(), a.flowsImport(), a.flowsForget())
	return a.NodeFlag(cmd)
}

func (a *app) runFlows(cmd *cobra.Command, flags flowFlags, follow bool) error {
	q, err := flags.query(time.Now())
	switch {
	case err != nil:
		return cli.Usage(cmd, "%v", err)
	case follow && flags.until != "":
		return cli.Usage(cmd, "--follow has no end; omit --until")
	case follow:
		a.RunUntilStopped()
	}

	if flags.Service, err = a.SelectService(cmd.Context(), flags.Service); err != nil {
		return err
	}
	q.Service = flags.Service
	if follow {
		return a.followFlows(cmd.Context(), flags, q)
	}
	out := flowPrinter{app: a, dated: flags.hasPeriod()}
	return a.listFlows(cmd.Context(), flags, q, out.print)
}

// edgeArgs formats an edge as the arguments of bulkhead explain.
func edgeArgs(client, server, protocol string, port uint16) string {
	return client + " " + server + " " + cli.PortOf(protocol, port)
}

// processText names a process, or returns "" if none was looked up.
func processText(p *api.Process) string {
	if p == nil {
		return ""
	}
	return flow.Process(*p).String()
}

func (a *app) flowLine(f api.Flow, formatTime func(time.Time) string) string {
	verdict := fmt.Sprintf("%-5s", f.Verdict+cli.OnDenyText(f.Verdict, f.OnDeny))
	verdict = strings.Replace(verdict, f.Verdict, a.Colorize(f.Verdict), 1)
	return fmt.Sprintf("%s  %-6s  %s  %s → %s %s  x%d  %s", formatTime(f.Time), eventText(f.Event), verdict,
		a.Show(f.Client), a.Show(serverOf(f)), portText(f), f.Count, f.Rule)
}

// eventText returns the display name of an event. The API calls a new connection "birth".
func eventText(event string) string {
	if event == "birth" {
		return "new"
	}
	return event
}

// serverOf names the server. For an outside address it adds the DNS name that the client looked up.
func serverOf(f api.Flow) string {
	if f.Name == "" {
		return f.Server
	}
	return f.Name + " (" + f.Server + ")"
}
