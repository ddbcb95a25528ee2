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

const (
	otherColumnsWidth = 32 // an alert's title gets the rest of the terminal
	minTitleWidth     = 40
)

// printAlerts prints one row per client, with its worst alert, and a second row if its latest alert is of another kind.
// In wide format it prints a row for each alert.
func (a *app) printAlerts(all []alert.Alert) {
	var rows [][]string
	if a.Output == "wide" {
		for _, al := range all {
			rows = append(rows, []string{al.ID, cli.Date(al.First), cli.Date(al.Last), string(al.Severity), string(al.Kind), nameParty(al.Client),
				nameParty(al.Server), alertPort(al), al.Verdict.String(), strconv.FormatUint(al.Count, 10), al.Node, quote.Text(al.Reason)})
		}
		a.Table("ID FIRST LAST SEVERITY KIND CLIENT SERVER PORT VERDICT COUNT NODE WHY", rows)
		return
	}
	for _, list := range incidents(all) {
		worst := list[0]
		for _, al := range list[1:] {
			if rankOf(al) >= rankOf(worst) { // among equals prefer the latest, which describes the current state
				worst = al
			}
		}
		shown := []alert.Alert{worst}
		if last := list[len(list)-1]; last.Kind != worst.Kind {
			shown = append(shown, last)
		} else {
			shown[0].Last = last.Last
		}
		for i, al := range shown {
			more := ""
			if rest := len(list) - len(shown); i == 0 && rest > 0 {
				more = fmt.Sprintf(" (+%d)", rest)
			}
			text := quote.Text(alert.TitleOf(&al))
			if columns := cli.TerminalWidth(a.Out); columns > 0 {
				text = shortened(text, max(columns-otherColumnsWidth, minTitleWidth)-len(more))
			}
			rows = append(rows, []string{al.ID, al.Last.Local().Format("Jan _2 15:04"), string(al.Severity), text + more})
		}
	}
	a.Table("ID LAST SEVERITY ALERT", rows)
	a.printChanges(all)
}

// printChanges names the policy changes that caused alerts. Many alerts may have one cause.
func (a *app) printChanges(all []alert.Alert) {
	type effect struct {
		what, change string // change omits the undo command, which differs by node
	}
	undo := map[effect]string{}
	clients := map[effect]map[string]bool{} // IDs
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
				x.what = "let through, and reported since"
			}
			if clients[x] == nil {
				clients[x] = map[string]bool{}
				undo[x] = e.Until
			}
			clients[x][al.ID] = true
			undo[x] = min(undo[x], e.Until)
		}
	}
	order := func(x, y effect) int { return cmp.Or(cmp.Compare(x.change, y.change), cmp.Compare(x.what, y.what)) }
	for _, x := range slices.SortedFunc(maps.Keys(clients), order) {
		fmt.Fprintf(a.Out, "%s %s: %s\n", x.what, quote.Text(undo[x]), cli.Plural(len(clients[x]), "client", "clients"))
	}
}

// shortened cuts a sentence to at most width characters. It drops the client's own namespace, and keeps the outcome
// after the last colon.
func shortened(text string, width int) string {
	if len([]rune(text)) <= width {
		return text
	}
	if namespace, _, found := strings.Cut(text, "/"); found {
		for _, word := range []string{" → ", " of "} {
			text = strings.Replace(text, word+namespace+"/", word, 1)
		}
	}
	if len([]rune(text)) <= width {
		return text
	}
	end := ""
	if i := strings.LastIndex(text, ": "); i >= 0 && len(text)-i <= len(": let through, passes now") {
		text, end = text[:i], text[i:]
	}
	return string([]rune(text)[:width-1-len(end)]) + "…" + end
}

func rankOf(al alert.Alert) int { return slices.Index(severities, string(al.Severity)) }

// incidents groups alerts by client, in the order of each client's latest event.
func incidents(all []alert.Alert) (out [][]alert.Alert) {
	for _, al := range all {
		var earlier []alert.Alert
		if i := slices.IndexFunc(out, func(list []alert.Alert) bool { return al.ID != "" && list[0].ID == al.ID }); i >= 0 {
			earlier = out[i]
			out = slices.Delete(out, i, i+1)
		}
		out = append(out, append(earlier, al))
	}
	return out
}
