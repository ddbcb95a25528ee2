package alertcmd

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// This file describes the alerts about calls in sentences. The other kinds are described by their reason.

// maxInSentence limits the clients and the servers that a sentence names.
const maxInSentence = 3

// callsOf returns the calls of an alert that are still not allowed, or else all of them. It is empty for the other kinds.
func callsOf(al *alert.Alert) []alert.Edge {
	isCall := al.Kind == alert.DeniedBy || al.Kind == alert.NewEdge
	if !isCall || al.Details == nil || al.Protocol == 0 { // a late reply has no protocol
		return nil
	}
	if open := slices.DeleteFunc(slices.Clone(al.Details.Edges), func(e alert.Edge) bool { return !e.Passed.IsZero() }); len(open) > 0 {
		return open
	}
	return al.Details.Edges
}

// callerOf names the client of some calls.
func callerOf(al *alert.Alert, calls []alert.Edge) string {
	var addrs []string
	for _, e := range calls {
		addrs = appendNew(addrs, cli.Names(e.Clients.List(), netip.Addr.String)...)
	}
	return cmp.Or(count.List(addrs, maxInSentence), endName(al.Client.Service))
}

func endName(end string) string {
	if end == policy.NetworkNode {
		return "the node"
	}
	return cli.PeerName(end)
}

func appendNew(list []string, names ...string) []string {
	for _, name := range names {
		if !slices.Contains(list, name) {
			list = append(list, name)
		}
	}
	return list
}

// blocked returns "was blocked", "was sometimes blocked", or "" if all calls of an alert passed.
func blocked(al *alert.Alert) string {
	switch {
	case al.Verdict == policy.Deny:
		return "was blocked"
	case !al.Details.LastLetThrough.IsZero():
		return "was sometimes blocked"
	}
	return ""
}

// title returns the sentence for an alert in a list.
func title(al *alert.Alert) string {
	calls := callsOf(al)
	if len(calls) == 0 {
		return alert.TitleOf(al)
	}
	var servers []string
	for _, e := range calls {
		servers = appendNew(servers, cmp.Or(e.Name, endName(e.Server)))
	}
	target := count.List(servers, maxInSentence)
	switch {
	case len(calls) == 1:
		target += " on " + cli.PortOf(calls[0].Protocol.String(), calls[0].Port)
	case len(servers) == 1:
		target += fmt.Sprintf(" on %d ports", len(calls))
	case len(servers) == 2:
		target = strings.Join(servers, " and ")
	}

	text := callerOf(al, calls)
	switch {
	case blocked(al) != "":
		text += " " + blocked(al) + " from calling " + target
	case al.Kind == alert.NewEdge:
		text += " called " + target + ", which is new"
	default:
		text += " called " + target + ", which no policy allows"
	}
	if !calls[0].Passed.IsZero() {
		text += "; that is allowed now"
	}
	return text
}

// suggests reports whether the advice of an alert has a command, with any subjects.
func suggests(al *alert.Alert, c command.Command) bool {
	return slices.ContainsFunc(al.Details.Commands, func(line string) bool { return strings.HasPrefix(line+" ", c.String()+" ") })
}

// isDecidable reports whether "allow" and "deny" are all the advice for an alert. Another one has a special cause, such as
// a Deny rule, a quarantine or an expired DNS response, which only its reason and its advice explain.
func isDecidable(al *alert.Alert) bool {
	calls := callsOf(al)
	if len(calls) == 0 || slices.ContainsFunc(calls, func(e alert.Edge) bool { return e.SharedWith != "" }) {
		return false
	}
	plain := al.Fix != "" || al.Details.Cause != "" || suggests(al, command.DenyAlert(al.ID))
	return plain && suggests(al, command.AllowAlert(al.ID)) || suggests(al, command.ShowAlert(al.ID))
}

// printCalls prints an alert that [isDecidable], without its commands.
func (a *app) printCalls(al *alert.Alert) {
	out, calls := a.Stdout(), callsOf(al)
	out.Prose("%s %s %s.", callerOf(al, calls), cmp.Or(blocked(al), "was let through"), during(al.First, al.Last))
	switch {
	case !calls[0].Passed.IsZero():
		out.Prose("These calls are allowed now:")
	case al.Kind == alert.NewEdge:
		out.Prose("These calls were not seen while Bulkhead was learning:")
	default:
		out.Prose("No policy allows these calls:")
	}

	var changes []string
	w := tabwriter.NewWriter(a.Out, 0, 0, 2, ' ', 0)
	for _, e := range calls {
		note := ""
		switch {
		case e.Quarantined:
			note = " (blocked by a quarantine)"
		case blocked(al) != "" && e.Verdict != policy.Deny:
			note = " (let through)"
		}
		server := a.Suggest(quote.Text(cmp.Or(e.Name, endName(e.Server)))) // before the columns are aligned
		fmt.Fprintf(w, "  %s\t%s%s\n", server, cli.PortOf(e.Protocol.String(), e.Port), note)
		if e.Until != "" && e.Passed.IsZero() {
			changes = appendNew(changes, e.Until)
		}
	}
	_ = w.Flush() // Print returns the error
	if al.Details.More > 0 {
		fmt.Fprintf(a.Out, "  and %d more\n", al.Details.More)
	}

	for _, change := range changes {
		out.Prose("This began with %s.", terminal.Message(change))
	}
	if job := al.Client.RunOf; job != "" {
		out.Prose("%s", terminal.Message(directory.RunWarning("The client", job)))
	}
}

// printChoices prints the commands for an alert that [isDecidable]. They name its subjects if others share its ID.
func (a *app) printChoices(al *alert.Alert, sharesID bool) {
	if !callsOf(al)[0].Passed.IsZero() {
		return
	}
	var subjects []string
	if sharesID {
		subjects = al.Subjects()
	}
	a.Stdout().Item("If you expect them: ", "%s", command.AllowAlert(al.ID, subjects...))
	if al.Details.Cause == "" { // the calls of an outage have worked before
		a.Stdout().Item("If you do not:      ", "%s", command.DenyAlert(al.ID, subjects...))
	}
	if cut := command.Quarantine(al.ID); suggests(al, cut) {
		a.Stdout().Item("To cut it off:      ", "%s", cut)
	}
}

// during returns a text such as "on Jan 2, from 00:09:24 to 00:09:30".
func during(first, last time.Time) string {
	day := func(t time.Time) string { return t.Local().Format("Jan 2") }
	switch {
	case day(first) != day(last):
		return fmt.Sprintf("from %s at %s to %s at %s", day(first), cli.Clock(first), day(last), cli.Clock(last))
	case cli.Clock(first) == cli.Clock(last):
		return fmt.Sprintf("on %s at %s", day(first), cli.Clock(first))
	}
	return fmt.Sprintf("on %s, from %s to %s", day(first), cli.Clock(first), cli.Clock(last))
}
