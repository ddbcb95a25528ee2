package alertcmd

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// event is one line of an incident's timeline.
type event struct {
	at     time.Time
	client string
	cells  []string // the columns after the client
	kind   alert.Kind
}

// printTimeline prints when each connection and each other event first occurred. It names the clients if they differ
// from the service of the first alert.
func (a *app) printTimeline(list []alert.Alert) {
	var events []event
	seen := map[string]bool{}
	for _, chains := range []bool{false, true} { // lateral movement comes last, because it repeats the connections of other alerts
		for _, al := range list {
			if chains == (al.Kind == alert.LateralMovement) {
				events = append(events, eventsOf(&al, seen)...)
			}
		}
	}
	slices.SortStableFunc(events, func(a, b event) int { return a.at.Compare(b.at) })
	several := slices.ContainsFunc(events, func(e event) bool { return e.client != list[0].Client.Service })
	header := "FIRST KIND SERVER PORT VERDICT COUNT"
	if several {
		header = "FIRST KIND CLIENT SERVER PORT VERDICT COUNT"
	}
	var rows [][]string
	for _, e := range events {
		row := []string{cli.Date(e.at), string(e.kind)}
		if several {
			row = append(row, quote.Text(e.client))
		}
		rows = append(rows, append(row, e.cells...))
	}
	fmt.Fprintln(a.Out)
	a.Table(header, rows)
}

// eventsOf returns the events of an alert that are not in seen.
func eventsOf(al *alert.Alert, seen map[string]bool) (out []event) {
	if al.Details == nil || len(al.Details.Edges) == 0 {
		return []event{{al.First, al.Client.Service, []string{nameParty(al.Server), alertPort(*al), al.Verdict.String(), fmt.Sprint(al.Count)}, al.Kind}}
	}
	open := slices.ContainsFunc(al.Details.Edges, func(e alert.Edge) bool { return e.Passed.IsZero() })
	for _, e := range al.Details.Edges {
		if open && !e.Passed.IsZero() {
			continue
		}
		client := cmp.Or(e.Client, strings.Join(cli.Names(e.Clients.List(), netip.Addr.String), ","), al.Client.Service)
		key := fmt.Sprintln(client, e.Server, e.Protocol, e.Port)
		if al.Kind == alert.LateralMovement && seen[key] {
			continue
		}
		seen[key] = true
		server := e.Server
		if e.Name != "" {
			server += " (" + e.Name + ")"
		}
		out = append(out, event{e.First, client, []string{quote.Text(server), cli.PortWithApp(e.Protocol.String(), e.Port, e.AppProtocol), e.Verdict.String(), fmt.Sprint(e.Count)}, al.Kind})
	}
	return out
}
