package alert

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxNamed limits the edges that the text of an alert names.
const maxNamed = 4

// clone returns a copy that shares no mutable state with a.
func (a Alert) clone() Alert {
	d := *a.Details
	d.Workloads = slices.Clone(d.Workloads)
	d.Edges = slices.Clone(d.Edges)
	d.Frames = slices.Clone(d.Frames)
	a.Details = &d
	return a
}

// forDelivery returns the alert as it is sent, with a reason and advice that cover all of its edges.
func (a Alert) forDelivery() Alert {
	a = a.clone()
	if a.isConnection() {
		current := a.Details.current()
		switch {
		case aggregatesSeveral(current):
			a.Reason = summaryReason(&a)
		case len(a.Details.Edges) > 1: // only one edge is still denied, and it may not be the first
			a.Reason = cmp.Or(current[0].Reason, a.Reason)
		}
	}
	if a.lookupSubject() != "" && len(a.Details.Advice) == 0 { // an earlier release has guessed a port
		a.adviseLookup()
	}

	a.adviseDecisions()
	a.Details.Commands = a.currentCommands()
	a.Advice = a.currentAdvice()
	if len(a.Details.Edges) > 0 && a.Details.Edges[0].NameMissed {
		a.Fix = "" // it is a rule for the address
	}
	a.Title = TitleOf(&a)
	a.adviseQuarantine()
	a.explainProgram() // accepting a foreign program must not be the first advice
	return a
}

// aggregatesSeveral reports whether there are several edges, or one edge with several outside clients.
func aggregatesSeveral(edges []Edge) bool {
	if len(edges) == 1 {
		return len(edges[0].Clients.List()) > 1
	}
	return len(edges) > 1
}

// current returns the edges that are still not allowed. If all edges are allowed by now, it returns
// all of them.
func (d *Details) current() []Edge {
	denied := slices.DeleteFunc(slices.Clone(d.Edges), func(e Edge) bool { return !e.Passed.IsZero() })
	if len(denied) > 0 {
		return denied
	}
	return d.Edges
}

// summaryReason returns the reason of an alert with several edges or clients, such as "shop/web 2.4 wants
// 3 new edges since 14:02 UTC: shop/db on TCP/5432, …; all were blocked".
func summaryReason(a *Alert) string {
	edges := a.Details.current()
	list := listEdges(a, edges)
	since := a.First.Local().Format("15:04 MST")
	client := strings.TrimSpace(a.Client.service() + " " + a.Details.Version)
	outcome := summaryOutcome(a, edges)
	if !a.OnlyQuarantined() {
		outcome += quarantineShare(edges)
	}
	switch {
	case a.Kind == NewDestination:
		return fmt.Sprintf("%s, which rarely calls a new external host, has called %d since %s: %s; a broad rule allows them",
			client, len(edges), since, list)
	case a.Client.Service == "world":
		ports := count.Of(len(edges), "port", "ports")
		return fmt.Sprintf("%s tried %s of %s since %s: %s; %s", outsideClients(edges), ports, a.Server.service(), since, list, outcome)
	case a.OnlyQuarantined():
		return fmt.Sprintf("%s makes %d calls that a quarantine has denied since %s: %s; %s", client, len(edges), since, list, outcome)
	case slices.ContainsFunc(edges, Edge.OnlyProgram):
		return fmt.Sprintf("%s makes %d calls since %s: %s; %s", client, len(edges), since, list, outcome)
	case slices.ContainsFunc(edges, func(e Edge) bool { return e.Known }):
		return fmt.Sprintf("%s makes %d calls that policy denies since %s: %s; %s", client, len(edges), since, list, outcome)
	}
	return fmt.Sprintf("%s tries %d new calls since %s: %s; %s", client, len(edges), since, list, outcome)
}

// listEdges names the first edges of an alert, such as "shop/db on TCP/5432 and shop/cache on TCP/6379".
func listEdges(a *Alert, edges []Edge) string {
	var names []string
	for _, e := range edges {
		name := flow.PortName(e.Protocol, e.Port)
		if a.Client.Service != "world" {
			name = fmt.Sprintf("%s on %s", shownServer(e), name)
		}
		names = append(names, name)
	}
	if more := len(names) - maxNamed; more > 1 { // a single further edge is named instead of "1 more"
		names = append(names[:maxNamed], fmt.Sprintf("%d more", more))
	}
	last := len(names) - 1
	if last == 0 {
		return names[0]
	}
	return strings.Join(names[:last], ", ") + " and " + names[last]
}

// summaryOutcome describes how many edges of an alert were stopped.
func summaryOutcome(a *Alert, edges []Edge) string {
	stopped := 0
	for _, e := range edges {
		if e.Verdict == policy.Deny {
			stopped++
		}
	}
	switch {
	case stopped == 0 && slices.ContainsFunc(edges, Edge.wasBlocked):
		return "some of their connections were blocked"
	case stopped == 0 && slices.ContainsFunc(edges, func(e Edge) bool { return e.SharedWith != "" }):
		return "all were let through; a denied name passes if an allowed one has the same address"
	case stopped == 0 && a.Verdict == policy.Alert:
		return "all were let through by mode alert"
	case stopped == 0:
		return "all were let through"
	case stopped < len(edges):
		return fmt.Sprintf("%d of them were blocked", stopped)
	}
	return "all were blocked"
}

func serverName(e Edge) string { return cmp.Or(e.Name, e.Server) }

// shownServer is like serverName, for text that people read.
func shownServer(e Edge) string { return cmp.Or(e.Name, e.DisplayName, e.Server) }
