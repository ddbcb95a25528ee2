package alertcmd

import (
	"slices"
	"strconv"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

// PrintAlerts prints the result of "alerts".
func PrintAlerts(v cli.View, list []ListedAlert) {
	if len(list) == 0 {
		v.Line("No alerts were found.")
		return
	}

	shown := slices.DeleteFunc(slices.Clone(list), func(al ListedAlert) bool { return al.Row == nil })
	slices.SortFunc(shown, func(a, b ListedAlert) int { return a.Row.Position - b.Row.Position })
	var rows [][]string
	for _, al := range shown {
		summary := al.Row.Summary
		if al.Row.Others > 0 {
			summary += " (+" + cli.Plural(al.Row.Others, "alert", "alerts") + ")"
		}
		rows = append(rows, []string{al.ID, al.Last.Local().Format("Jan _2 15:04"), string(al.Severity), summary})
	}
	v.Table("ID LAST SEVERITY ALERT", rows)

	for _, al := range list {
		for _, c := range al.Causes {
			outcome := "let through, but no longer allowed since"
			if c.Blocked {
				outcome = "cut off by"
			}
			v.Line("%s %s: %s", outcome, v.Invoked(c.Change), cli.Plural(c.Clients, "client", "clients"))
		}
	}
	printEveryAlert(v.Detail(), list)
}

func printEveryAlert(v cli.View, list []ListedAlert) {
	var rows [][]string
	for _, al := range list {
		rows = append(rows, []string{
			al.ID, cli.Date(al.First), cli.Date(al.Last), string(al.Severity), string(al.Kind),
			partyName(v.Platform, al.Client), partyName(v.Platform, al.Server), alertPort(al.Alert),
			alertVerdict(&al.Alert), strconv.FormatUint(al.Count, 10), al.Node, al.Reason,
		})
	}
	v.Line("")
	v.Table("ID FIRST LAST SEVERITY KIND CLIENT SERVER PORT VERDICT COUNT "+strings.ToUpper(v.Node())+" WHY", rows)
}

// printNotification prints one line of "alerts --follow".
func printNotification(v cli.View, al alert.Alert) {
	v.Columns = 0 // a filter in a pipe expects one line for each alert
	v.Prose("%s  %s  %s  %s  %s", cli.Date(al.Time), al.ID, cli.Toned(string(al.Severity)), al.Kind, al.Reason)
}
