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
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Timeline states when each connection and each other event of an incident first occurred.
type Timeline struct {
	Events         []Event `json:"events"`
	SeveralClients bool    `json:"severalClients,omitempty"` // some are not of the service of the first alert
}

// Event is one line of a [Timeline].
type Event struct {
	First   time.Time  `json:"first"`
	Kind    alert.Kind `json:"kind"`
	Client  string     `json:"client"`
	Server  string     `json:"server"`
	Port    string     `json:"port"`
	Verdict string     `json:"verdict"`
	Count   uint64     `json:"count"`
}

func timelineOf(p cli.Platform, list []alert.Alert) *Timeline {
	var events []Event
	seen := map[string]bool{}
	for _, al := range list {
		if al.Kind != alert.LateralMovement {
			events = append(events, eventsOf(p, &al, seen)...)
		}
	}
	for _, al := range list { // lateral movement comes last, because it repeats the connections of other alerts
		if al.Kind == alert.LateralMovement {
			events = append(events, eventsOf(p, &al, seen)...)
		}
	}
	slices.SortStableFunc(events, func(a, b Event) int { return a.First.Compare(b.First) })
	return &Timeline{events, slices.ContainsFunc(events, func(e Event) bool { return e.Client != list[0].Client.Service })}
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
func eventsOf(p cli.Platform, al *alert.Alert, seen map[string]bool) (out []Event) {
	if al.Details == nil || len(al.Details.Edges) == 0 {
		return []Event{{
			First: al.First, Kind: al.Kind, Client: al.Client.Service, Server: partyName(p, al.Server),
			Port: alertPort(*al), Verdict: alertVerdict(al), Count: al.Count,
		}}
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
		server := p.End(e.Server)
		if e.Name != "" {
			server += " (" + e.Name + ")"
		}
		out = append(out, Event{
			First: e.First, Kind: al.Kind, Client: client, Server: server,
			Port:    cli.PortWithApp(e.Protocol.String(), e.Port, e.AppProtocol),
			Verdict: verdictText(e.Verdict, e.FirstLetThrough, e.LastLetThrough), Count: e.Count,
		})
	}
	return out
}
