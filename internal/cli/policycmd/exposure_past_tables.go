package policycmd

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/history"
	"github.com/bulkhead-firewall/bulkhead/internal/model/past"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

const (
	// listedGaps limits the gaps below the tables.
	listedGaps = 10
	// listedPeriods limits the periods of one service that are not open. The earlier ones are in its totals.
	listedPeriods = 20
)

// printRecords prints the totals of each service, and then its periods, changes and clients.
func printRecords(v cli.View, r PastExposureResult) {
	var totals, periods, changes, callers [][]string
	for _, s := range r.Services {
		name := v.Name(s.Service.Service)
		totals = append(totals, []string{name, formatSeconds(s.EnforcedSeconds), formatSeconds(s.OpenSeconds), formatSeconds(s.UnknownSeconds)})
		early := max(0, len(s.Periods)-listedPeriods)
		if early > 0 {
			periods = append(periods, []string{name, cli.Date(r.Since), cli.Date(s.Periods[early].From), "", "",
				count.Of(early, "period", "periods") + ", of which only open ones follow; list all with -o yaml"})
		}
		for i, p := range s.Periods {
			if i >= early || p.Status == past.Open {
				periods = append(periods, []string{name, cli.Date(p.From), cli.Date(p.To), formatDuration(p.To.Sub(p.From)), p.Status, p.Reason})
			}
		}
		for _, c := range s.Changes {
			changes = append(changes, []string{name, cli.Date(c.Time), gainsText(v, c.Widened), policyhistory.DescribeChange(cli.ShownChange(v.Platform, c))})
		}
		for _, c := range s.Callers {
			callers = append(callers, callerRow(v, name, c))
		}
	}

	v.Line("")
	v.Table("SERVICE ENFORCED OPEN UNKNOWN", totals)
	printSection(v, "periods", "SERVICE FROM TO FOR STATUS REASON", periods)
	printChanges(v, changes, slices.ContainsFunc(r.Services, func(s pastService) bool { return s.ChangesIncomplete }))
	printSection(v, "who got in", "SERVICE CLIENT PORT FIRST LAST COUNT THROUGH", callers)
	printGaps(v, r.Gaps)
}

// printChanges does not present an incomplete list as all that happened.
func printChanges(v cli.View, rows [][]string, incomplete bool) {
	if incomplete && len(rows) == 0 {
		v.Line("\nwidening changes: unknown during the gaps, and none at other times")
		return
	}
	printSection(v, "widening changes", "SERVICE TIME ALLOWED CHANGE", rows)
	if incomplete {
		v.Line("further changes during the gaps are unknown")
	}
}

// printGaps is part of the page, so that a saved copy states what it lacks.
func printGaps(v cli.View, gaps []api.Gap) {
	var rows [][]string
	for _, g := range gaps[max(0, len(gaps)-listedGaps):] {
		rows = append(rows, []string{history.DescribeGap(g)})
	}
	if more := len(gaps) - listedGaps; more > 0 {
		rows = append(rows, []string{fmt.Sprintf("and %d earlier; list all with -o yaml", more)})
	}
	if len(rows) > 0 {
		v.Line("")
		v.Table("GAPS", rows)
	}
}

func printSection(v cli.View, title, header string, rows [][]string) {
	if len(rows) == 0 {
		v.Line("\n%s: none recorded", title)
		return
	}
	v.Line("\n%s:", title)
	v.Table(header, rows)
}

func callerRow(v cli.View, service string, c *past.Caller) []string {
	through := cmp.Or(ruleText(v, c.Rule), "no recorded rule") // also for counted calls whose rules have changed since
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
	client := v.End(cmp.Or(c.Client, "others"))
	return []string{service, client, cli.PortOf(c.Protocol, c.Port), cli.Date(c.First), cli.Date(c.Last), connections, through}
}
