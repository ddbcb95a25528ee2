package policycmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/history"
	"github.com/bulkhead-firewall/bulkhead/internal/model/past"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

// listedGaps limits the gaps below the tables.
const listedGaps = 10

// listedPeriods limits the periods of one service that are not open. The earlier ones are in its totals.
const listedPeriods = 20

// pastExposure implements "exposure --since".
func (a *app) pastExposure(cmd *cobra.Command, f *exposureFlags, args []string) error {
	now := time.Now().Truncate(time.Millisecond)
	since, err := history.ParseTime(f.since, now)
	switch {
	case len(f.paths) > 0 || f.fail:
		return cli.Usage(cmd, "--since reads the history of the nodes; omit -f and --fail-on-excess")
	case err != nil:
		return cli.Usage(cmd, "--since %v", err)
	case !since.Before(now):
		return cli.Usage(cmd, "--since %q: want a time in the past", f.since)
	}
	selection, err := a.selectPast(cmd.Context(), args)
	if err != nil {
		return err
	}

	selection.Since, selection.Until = since.UTC(), now.UTC()
	x, err := past.ExposureOf(cmd.Context(), a.RawClient().Records, selection)
	switch {
	case api.HasCode(err, api.NotFound):
		return fmt.Errorf("the daemon keeps no history (%w); upgrade it to the version of this program", err)
	case err != nil:
		return err
	}
	a.Sanitize(&x)
	a.WarnMissing(api.Coverage{Missing: x.Missing})
	if len(x.Services) == 0 {
		return fmt.Errorf("no selected service was recorded since %s; list services with: bulkhead exposure -A", history.FormatTime(since))
	}
	if !a.Brief() || !a.PrintsText() {
		return a.Print(x, func() { a.printPast(x) })
	}
	var status api.Status
	if a.Kube == nil {
		status, _ = a.RawClient().Status(cmd.Context()) // without it, each change is printed without its node
	}
	return a.Print(x, func() { a.printOpenings(x, status.Node) })
}

// selectPast selects the named service, or those of the namespace. They need not exist any more.
func (a *app) selectPast(ctx context.Context, args []string) (s past.Selection, err error) {
	if len(args) > 0 {
		if s.Service, err = a.SelectService(ctx, args[0]); err != nil {
			return s, err
		}
		if s.Known, err = a.SelectServices(ctx, args[0]); err != nil {
			return s, err
		}
		s.Includes = cli.ServiceFilter(s.Known).Matches
		return s, nil
	}

	if a.ProjectServices() == nil {
		s.Namespace = a.Namespace()
	}
	s.Includes = func(service string) bool { return a.InNamespace(service) }

	// A service must not be left out because its nodes have no daemon or do not answer.
	workloads, err := a.RawClient().Workloads(ctx)
	for _, w := range workloads {
		if !w.HostNetwork && w.Protection.Status != "" {
			s.Known = append(s.Known, w.Service)
		}
	}
	return s, err
}

// printPast prints the totals of each service, and then its periods, changes and clients.
func (a *app) printPast(x past.Exposure) {
	fmt.Fprintf(a.Out, "%s to %s %s\n", history.FormatTime(x.Since), history.FormatTime(x.Until), x.Until.Local().Format("MST"))
	var totals, periods, changes, callers [][]string
	for _, s := range x.Services {
		totals = append(totals, []string{s.Service, lasting(s.Time(past.Enforced)), lasting(s.Time(past.Open)), lasting(s.Time(past.Unknown))})
		early := max(0, len(s.Periods)-listedPeriods)
		if early > 0 {
			periods = append(periods, []string{s.Service, cli.Date(x.Since), cli.Date(s.Periods[early].From), "", "",
				count.Of(early, "period", "periods") + ", of which only open ones follow; list all with -o yaml"})
		}
		for i, p := range s.Periods {
			if i >= early || p.Status == past.Open {
				periods = append(periods, []string{s.Service, cli.Date(p.From), cli.Date(p.To), lasting(p.To.Sub(p.From)), p.Status, p.Reason})
			}
		}
		for _, c := range s.Changes {
			changes = append(changes, []string{s.Service, cli.Date(c.Time), a.gainsText(c.Widened), history.DescribeChange(cli.ShownChange(a.Platform(), c))})
		}
		for _, c := range s.Callers {
			callers = append(callers, a.callerRow(s.Service, c))
		}
	}

	a.Table("SERVICE ENFORCED OPEN UNKNOWN", totals)
	a.section("periods", "SERVICE FROM TO FOR STATUS REASON", periods)
	a.printChanges(changes, slices.ContainsFunc(x.Services, func(s *past.Service) bool { return s.ChangesIncomplete }))
	a.section("who got in", "SERVICE CLIENT PORT FIRST LAST COUNT THROUGH", callers)
	a.printGaps(x)
}

// printChanges does not present an incomplete list as all that happened.
func (a *app) printChanges(rows [][]string, incomplete bool) {
	if incomplete && len(rows) == 0 {
		fmt.Fprintln(a.Out, "\nwidening changes: unknown during the gaps below, and none at other times")
		return
	}
	a.section("widening changes", "SERVICE TIME ALLOWED CHANGE", rows)
	if incomplete {
		fmt.Fprintln(a.Out, "further changes during the gaps below are unknown")
	}
}

// printGaps is part of the page, so that a saved copy states what it lacks.
func (a *app) printGaps(x past.Exposure) {
	var gaps [][]string
	for _, line := range cli.MissingLines(x.Missing) {
		gaps = append(gaps, []string{"no answer from " + line})
	}
	for _, g := range x.Gaps[max(0, len(x.Gaps)-listedGaps):] {
		gaps = append(gaps, []string{history.DescribeGap(g)})
	}
	if more := len(x.Gaps) - listedGaps; more > 0 {
		gaps = append(gaps, []string{fmt.Sprintf("and %d earlier; list all with -o yaml", more)})
	}
	if len(gaps) > 0 {
		fmt.Fprintln(a.Out)
		a.Table("GAPS", gaps)
	}
}

func (a *app) section(title, header string, rows [][]string) {
	if len(rows) == 0 {
		fmt.Fprintf(a.Out, "\n%s: none recorded\n", title)
		return
	}
	fmt.Fprintf(a.Out, "\n%s:\n", title)
	a.Table(header, rows)
}

func (a *app) gainsText(list []api.Widening) string {
	return count.List(cli.Names(list, func(w api.Widening) string {
		switch w.Direction {
		case "":
			return "calls that were blocked"
		case "ingress":
			return "calls from " + cli.PeerName(a.Show(w.Peer)) + " on " + w.Ports
		}
		return "calls to " + cli.PeerName(a.Show(w.Peer)) + " on " + w.Ports
	}), 1)
}

func (a *app) callerRow(service string, c *past.Caller) []string {
	through := cmp.Or(c.Rule, "no rule")
	if c.Verdict == api.VerdictAlert || c.Mode == "learn" {
		through = "mode " + c.Mode
	}
	if !c.Change.IsZero() {
		through += ", since the change at " + cli.Date(c.Change)
	}

	connections := strconv.FormatUint(c.Count, 10)
	switch {
	case c.Count == 0:
		connections = "open"
	case c.Estimated:
		connections = "~" + connections
	}
	return []string{service, cmp.Or(c.Client, "others"), cli.PortOf(c.Protocol, c.Port), cli.Date(c.First), cli.Date(c.Last), connections, through}
}

// lasting formats a duration. A short exposure is never rounded away.
func lasting(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d == 0:
		return "-"
	case d < time.Second:
		return "<1s"
	case d < day:
		return d.Round(time.Second).String()
	}
	return fmt.Sprintf("%dd%s", d/day, strings.TrimSuffix((d%day).Truncate(time.Minute).String(), "0s"))
}
