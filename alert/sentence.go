package alert

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxNamed is how many edges a sentence names.
const maxNamed = 4

// copied shares nothing that changes.
func (a Alert) copied() Alert {
	d := *a.Details
	d.Workloads, d.Edges, d.Frames = slices.Clone(d.Workloads), slices.Clone(d.Edges), slices.Clone(d.Frames)
	a.Details = &d
	return a
}

// told is the alert as it is sent: one sentence for all of its edges.
func (a Alert) told() Alert {
	a = a.copied()
	allows := a.connection() && a.Kind != NewDestination // bulkhead alerts allow knows what to do
	if rule, ok := strings.CutPrefix(a.Advice, "if this is expected, "); ok && allows && (strings.HasPrefix(rule, "add") || strings.HasPrefix(rule, "allow")) {
		a.Advice = fmt.Sprintf("if this is expected: bulkhead alerts allow %s, or %s", a.ID, rule)
	}
	current := a.Details.current()
	if a.connection() && len(current) > 1 {
		a.Reason = several(&a)
	} else if a.connection() && len(a.Details.Edges) > 1 {
		a.Reason = cmp.Or(current[0].Reason, a.Reason)
	}
	if allows && len(current) > 1 {
		a.Advice = fmt.Sprintf("if these are expected, allow them all: bulkhead alerts allow %s; otherwise: bulkhead alerts block %s", a.ID, a.ID)
	} else if allows && len(a.Details.Edges) > 1 {
		a.Advice = fmt.Sprintf("if this is expected: bulkhead alerts allow %s; if not: bulkhead alerts block %s", a.ID, a.ID)
	}
	began := "passed until"
	if a.Verdict != policy.Deny { // it still passes
		began = "reported since"
	}
	if n, change := a.Details.cutOff(); n > 0 && n == len(current) {
		a.Advice = fmt.Sprintf("%s %s; %s", began, change, a.Advice)
	} else if n > 0 {
		a.Advice = fmt.Sprintf("%d of them %s %s; %s", n, began, change, a.Advice)
	}
	a.Title = TitleOf(&a)
	return a
}

// current are the edges that do not pass by now, or all where each does.
func (d *Details) current() []Edge {
	if out := slices.DeleteFunc(slices.Clone(d.Edges), func(e Edge) bool { return !e.Passed.IsZero() }); len(out) > 0 {
		return out
	}
	return d.Edges
}

// several is the sentence about more than one edge: "shop/web 2.4 wants 3 new edges since 14:02 UTC: shop/db on
// TCP/5432, …; all were stopped".
func several(a *Alert) string {
	d, edges := a.Details, a.Details.current()
	var names []string
	stopped, known := 0, false
	for _, e := range edges {
		name := flow.PortName(e.Protocol, e.Port)
		if a.Client.Service != "world" {
			name = fmt.Sprintf("%s on %s", serverName(e), name)
		}
		names = append(names, name)
		known = known || e.Known
		if e.Verdict == policy.Deny {
			stopped++
		}
	}
	if more := len(names) - maxNamed; more > 1 {
		names = append(names[:maxNamed], fmt.Sprintf("%d more", more))
	}
	list := strings.Join(names[:len(names)-1], ", ") + " and " + names[len(names)-1]
	since := a.First.Local().Format("15:04 MST")
	who := strings.TrimSpace(a.Client.Service + " " + d.Version)
	if a.Kind == NewDestination {
		return fmt.Sprintf("%s, which rarely calls a new external host, has called %d since %s: %s; a broad rule allows them", who, len(edges), since, list)
	}
	became := "all were stopped"
	switch {
	case stopped == 0 && a.Verdict == policy.Alert:
		became = "all were let through by mode alert"
	case stopped == 0:
		became = "no policy denies them and they were let through"
	case stopped < len(edges):
		became = fmt.Sprintf("%d of them were stopped", stopped)
	}
	switch {
	case a.Client.Service == "world":
		return fmt.Sprintf("outside hosts tried %d ports of %s since %s: %s; %s", len(edges), a.Server.Service, since, list, became)
	case known:
		return fmt.Sprintf("%s uses %d edges that policy denies since %s: %s; %s", who, len(edges), since, list, became)
	}
	return fmt.Sprintf("%s wants %d new edges since %s: %s; %s", who, len(edges), since, list, became)
}

func serverName(e Edge) string {
	if e.Name != "" {
		return e.Name
	}
	return e.Server
}
