package alertcmd

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// printAlerts prints one or two rows per client. With details, it prints a row for each alert.
func (a *app) printAlerts(all []alert.Alert) {
	switch {
	case len(all) == 0:
		fmt.Fprintln(a.Out, "No alerts were found.")
	case a.Brief():
		a.printIncidents(all)
	default:
		a.printAlertsWide(all)
	}
}

func (a *app) printIncidents(all []alert.Alert) {
	var rows [][]string
	for _, list := range incidents(all) {
		shown := withCallsThatPassed(representatives(list), list)
		hidden := len(list) - len(shown)
		for i, al := range shown {
			more := ""
			if i == 0 && hidden > 0 {
				more = " (+" + cli.Plural(hidden, "alert", "alerts") + ")"
			}
			rows = append(rows, []string{al.ID, al.Last.Local().Format("Jan _2 15:04"), string(al.Severity), title(&al) + more})
		}
	}
	a.Table("ID LAST SEVERITY ALERT", rows)
	a.printChanges(all)
}

func (a *app) printAlertsWide(all []alert.Alert) {
	var rows [][]string
	for _, al := range all {
		rows = append(rows, []string{
			al.ID, cli.Date(al.First), cli.Date(al.Last), string(al.Severity), string(al.Kind),
			a.nameParty(al.Client), a.nameParty(al.Server), alertPort(al),
			alertVerdict(&al), strconv.FormatUint(al.Count, 10), al.Node, quote.Text(al.Reason),
		})
	}
	a.Table("ID FIRST LAST SEVERITY KIND CLIENT SERVER PORT VERDICT COUNT "+strings.ToUpper(a.NodeLabel())+" WHY", rows)
}

// representatives returns the worst alert of an incident, and also the latest one if that has another kind or verdict.
func representatives(list []alert.Alert) []alert.Alert {
	worst := list[0]
	for _, al := range list[1:] {
		if rankOf(al) >= rankOf(worst) { // among equals prefer the latest, which describes the current state
			worst = al
		}
	}
	latest := list[len(list)-1]
	if latest.Kind != worst.Kind || latest.Verdict != worst.Verdict {
		return []alert.Alert{worst, latest}
	}
	return []alert.Alert{worst}
}

// withCallsThatPassed returns the rows of an incident. If they only have blocked calls although others of the incident got
// in, it marks them as partly blocked.
func withCallsThatPassed(shown, list []alert.Alert) []alert.Alert {
	gotIn := func(al alert.Alert) bool {
		return al.Verdict != policy.Deny && al.Details != nil && len(al.Details.Edges) > 0
	}
	i := slices.IndexFunc(list, gotIn)
	if i < 0 || slices.ContainsFunc(shown, gotIn) {
		return shown
	}
	for k := range shown {
		details := *cmp.Or(shown[k].Details, &alert.Details{})
		details.FirstLetThrough, details.LastLetThrough = list[i].First, list[i].Last
		shown[k].Verdict, shown[k].Details = list[i].Verdict, &details
	}
	return shown
}

// printChanges prints a line for each policy change that caused alerts, with the number of clients that it affected.
func (a *app) printChanges(all []alert.Alert) {
	type effect struct {
		outcome string
		change  string // the description of the change without its undo command, which differs by node
	}
	undo := map[effect]string{}             // the description of the change with an undo command
	clients := map[effect]map[string]bool{} // sets of alert IDs
	for _, al := range all {
		if al.Details == nil {
			continue
		}
		for _, e := range al.Details.Edges {
			if e.Until == "" || !e.Passed.IsZero() { // no change caused the denial, or the change was undone
				continue
			}
			x := effect{"cut off by", e.BeganBy()}
			if e.Verdict != policy.Deny {
				x.outcome = "let through, but no longer allowed since"
			}
			if clients[x] == nil {
				clients[x] = map[string]bool{}
				undo[x] = e.Until
			}
			clients[x][al.ID] = true
			undo[x] = min(undo[x], e.Until) // taking the smallest makes the output independent of the order of the alerts
		}
	}
	order := func(x, y effect) int {
		return cmp.Or(cmp.Compare(x.change, y.change), cmp.Compare(x.outcome, y.outcome))
	}
	for _, x := range slices.SortedFunc(maps.Keys(clients), order) {
		fmt.Fprintf(a.Out, "%s %s: %s\n", x.outcome, quote.Text(undo[x]), cli.Plural(len(clients[x]), "client", "clients"))
	}
}

func rankOf(al alert.Alert) int { return slices.Index(severities, string(al.Severity)) }

// incidents groups alerts by client, in the order of each client's latest event.
func incidents(all []alert.Alert) (out [][]alert.Alert) {
	for _, al := range all {
		var earlier []alert.Alert
		sameClient := func(list []alert.Alert) bool { return al.ID != "" && list[0].ID == al.ID }
		if i := slices.IndexFunc(out, sameClient); i >= 0 { // move its group to the end
			earlier = out[i]
			out = slices.Delete(out, i, i+1)
		}
		out = append(out, append(earlier, al))
	}
	return out
}
