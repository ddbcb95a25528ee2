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
	"github.com/bulkhead-firewall/bulkhead/policy"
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
	for _, al := range list {
		if al.Kind != alert.LateralMovement {
			events = append(events, a.eventsOf(&al, seen)...)
		}
	}
	for _, al := range list { // lateral movement comes last, because it repeats the connections of other alerts
		if al.Kind == alert.LateralMovement {
			events = append(events, a.eventsOf(&al, seen)...)
		}
	}
	slices.SortStableFunc(events, func(a, b event) int { return a.at.Compare(b.at) })
	showClients := slices.ContainsFunc(events, func(e event) bool { return e.client != list[0].Client.Service })
	header := "FIRST KIND SERVER PORT VERDICT COUNT"
	if showClients {
		header = "FIRST KIND CLIENT SERVER PORT VERDICT COUNT"
	}
	var rows [][]string
	for _, e := range events {
		row := []string{cli.Date(e.at), string(e.kind)}
		if showClients {
			row = append(row, quote.Text(e.client))
		}
		rows = append(rows, append(row, e.cells...))
	}
	fmt.Fprintln(a.Out)
	a.Table(header, rows)
}

// verdictText formats the verdict of merged events. If only some passed, it states when.
func verdictText(v policy.Verdict, firstLetThrough, lastLetThrough time.Time) string {
	if lastLetThrough.IsZero() {
		return v.String()
	}
	return fmt.Sprintf("deny; %s %s to %s", v, cli.Date(firstLetThrough), cli.Date(lastLetThrough))
}

func alertVerdict(al *alert.Alert) string {
	d := cmp.Or(al.Details, &alert.Details{})
	return verdictText(al.Verdict, d.FirstLetThrough, d.LastLetThrough)
}

// eventsOf returns the events of an alert, and adds its connections to seen. For lateral movement, it omits those that
// are already in seen.
func (a *app) eventsOf(al *alert.Alert, seen map[string]bool) (out []event) {
	if al.Details == nil || len(al.Details.Edges) == 0 {
		cells := []string{a.nameParty(al.Server), alertPort(*al), alertVerdict(al), fmt.Sprint(al.Count)}
		return []event{{at: al.First, client: al.Client.Service, cells: cells, kind: al.Kind}}
	}
	anyUnresolved := slices.ContainsFunc(al.Details.Edges, func(e alert.Edge) bool { return e.Passed.IsZero() })
	for _, e := range al.Details.Edges {
		if anyUnresolved && !e.Passed.IsZero() { // connections that have passed since are shown only if all have
			continue
		}
		addrs := cli.Names(e.Clients.List(), netip.Addr.String)
		client := cmp.Or(e.Client, strings.Join(addrs, ","), al.Client.Service)
		key := fmt.Sprintln(client, e.Server, e.Protocol, e.Port)
		if al.Kind == alert.LateralMovement && seen[key] {
			continue
		}
		seen[key] = true
		server := e.Server
		if e.Name != "" {
			server += " (" + e.Name + ")"
		}
		port := cli.PortWithApp(e.Protocol.String(), e.Port, e.AppProtocol)
		cells := []string{quote.Text(server), port, verdictText(e.Verdict, e.FirstLetThrough, e.LastLetThrough), fmt.Sprint(e.Count)}
		out = append(out, event{at: e.First, client: client, cells: cells, kind: al.Kind})
	}
	return out
}
