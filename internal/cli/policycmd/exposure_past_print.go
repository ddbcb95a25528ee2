package policycmd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/history"
	"github.com/bulkhead-firewall/bulkhead/internal/model/past"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

// listedClients limits the clients of one service, and those of one opening that are no detail.
const listedClients = 5

// PrintPastExposure is the printer of "exposure --since".
func PrintPastExposure(v cli.View, r PastExposureResult) {
	at := cli.Date
	if r.Since.Local().Format(time.DateOnly) == r.Until.Local().Format(time.DateOnly) {
		at = cli.Clock
	}

	intro := fmt.Sprintf("From %s to %s %s, ", at(r.Since), at(r.Until), r.Until.Local().Format("MST"))
	for _, s := range r.Services {
		v.Prose("%s%s %s.", intro, v.Name(s.Service.Service), openText(&s))
		intro = ""
		if len(s.Openings) > 0 {
			v.Prose("%s", strangersText(v, &s))
			v.Line("")
			for _, o := range s.Openings {
				printOpening(v, o, at, r.Node)
			}
			v.Line("")
		}
		if len(s.Clients) > 0 {
			v.Prose("All clients that got in: %s.", strings.Join(cli.Names(s.Clients, func(c string) string { return cli.PeerName(v.End(c)) }), ", "))
		}
		if s.UnknownSeconds > 0 && (len(s.Openings) > 0 || s.EnforcedSeconds > 0) {
			v.Prose("Another %s are unknown.", formatSeconds(s.UnknownSeconds))
		}
	}

	for _, line := range cli.MissingLines(r.Missing) {
		v.Prose("There was no answer from %s.", v.Invoked(line))
	}
	var nodes, reasons []string
	for _, g := range r.Gaps {
		nodes, reasons = append(nodes, g.Node), append(reasons, history.GapReason(g))
	}
	if len(r.Gaps) > 0 {
		v.Prose("The history of %s has gaps: %s.", cli.NodeNames(ordered.Union(nodes)), strings.Join(ordered.Union(reasons), "; "))
	}

	v.DetailsHint("every call")
	printRecords(v.Detail(), r)
}

// openText says how often and how long a service was open.
func openText(s *pastService) string {
	// A change that began no open period may have admitted clients too.
	widened := ""
	if slices.ContainsFunc(s.Openings, func(o opening) bool { return o.To.IsZero() }) {
		widened = ", and its policies were changed to allow more"
	}

	switch {
	case s.TimesOpen > 1:
		return fmt.Sprintf("was open %d times, for %s in all%s", s.TimesOpen, formatSeconds(s.OpenSeconds), widened)
	case s.TimesOpen == 1:
		return "was open for " + formatSeconds(s.OpenSeconds) + widened
	case len(s.Changes) > 0:
		return fmt.Sprintf("was not seen to be open, but %s allowed more", cli.Plural(len(s.Changes), "change", "changes"))
	case s.EnforcedSeconds > 0:
		return "was enforced for " + formatSeconds(s.EnforcedSeconds)
	}
	return "has an unknown history"
}

func strangersText(v cli.View, s *pastService) string {
	if len(s.Strangers) == 0 {
		return "No client was seen that got in only because of that."
	}
	why := "meanwhile"
	if s.StrangersNeededOpening {
		why = "only because of that"
	}

	var clients, calls []string
	for _, c := range s.Strangers {
		clients = append(clients, clientOf(v, c))
		calls = append(calls, clientOf(v, c)+" on "+cli.PortOf(c.Protocol, c.Port))
	}
	number := cli.Plural(len(ordered.Union(clients)), "client", "clients")
	return fmt.Sprintf("%s got in %s: %s.", number, why, count.List(ordered.Union(calls), listedClients))
}

func clientOf(v cli.View, c *past.Caller) string {
	return cli.PeerName(v.End(cmp.Or(c.Client, "others")))
}

// printOpening prints the cause of an opening, and who got in.
func printOpening(v cli.View, o opening, at func(time.Time) string, node string) {
	label, cause := at(o.From), "It was open: "+o.Reason
	if !o.To.IsZero() {
		label += " to " + at(o.To)
	}
	if o.Change != nil {
		cause = changeText(v, *o.Change, node)
		if o.To.IsZero() {
			cause += ", which allowed " + gainsText(v, o.Change.Widened)
		}
	}
	indent := strings.Repeat(" ", len(at(o.From)+" to "+at(o.From)+"  "))
	v.Item(fmt.Sprintf("%-*s", len(indent), label), "%s.", cause)

	for i, c := range o.Admitted {
		text := "connected " + count.Of(c.Count, "time", "times")
		switch {
		case c.Count == 0:
			text = "kept a connection open"
		case c.AlsoAtOtherTimes:
			text += " in all from " + at(c.First) + " to " + at(c.Last) + ", which includes other periods"
		case c.Estimated:
			text = "connected about " + count.Of(c.Count, "time", "times")
		}
		v.DetailIf(i >= listedClients).Item(indent, "%s %s.", clientOf(v, &c.Caller), text)
	}
	v.Omitted(indent, len(o.Admitted)-listedClients)
}

// changeText returns a text such as "admin set mode alert (change 7)".
func changeText(v cli.View, c past.Change, node string) string {
	text := policyhistory.DescribeChange(cli.ShownChange(v.Platform, c))
	if len(c.Edits) > 0 && c.Who != "" && c.Number != 0 {
		e := c.Edits[0]
		isOther := func(o api.RecordedEdit) bool {
			return o.Kind != api.EditMode && o.Kind != api.EditModeLabel || o.After != e.After
		}
		switch {
		case e.After != "" && !slices.ContainsFunc(c.Edits, isOther):
			text = c.Who + " set mode " + e.After
		case len(c.Edits) == 1 && e.What != "":
			text = fmt.Sprintf("%s %s %s %s", c.Who, e.What, e.Kind, v.Name(strings.TrimPrefix(e.Namespace+"/"+e.Name, "/")))
		case !slices.ContainsFunc(c.Edits, func(o api.RecordedEdit) bool { return o.What == "" }):
			text = fmt.Sprintf("%s changed %d policies", c.Who, len(c.Edits))
		}
	}

	switch {
	case c.Number == 0:
		return text
	case node != "" && c.Node != node:
		return fmt.Sprintf("%s (change %s on %s)", text, command.ChangeName(c.Number), c.Node)
	}
	return fmt.Sprintf("%s (change %s)", text, command.ChangeName(c.Number))
}

func gainsText(v cli.View, list []api.Widening) string {
	return count.List(cli.Names(list, func(w api.Widening) string {
		switch w.Direction {
		case "":
			return "calls that were blocked"
		case "ingress":
			return "calls from " + cli.PeerName(v.End(w.Peer)) + " on " + w.Ports
		}
		return "calls to " + cli.PeerName(v.End(w.Peer)) + " on " + w.Ports
	}), 1)
}

func formatSeconds(seconds float64) string {
	return formatDuration(time.Duration(seconds * float64(time.Second)))
}

// formatDuration formats a duration. A short exposure is never rounded away.
func formatDuration(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d == 0:
		return "-"
	case d < time.Second:
		return "<1s"
	case d < day:
		return d.Round(time.Second).String()
	}
	return fmt.Sprintf("%dd%s", d/day, strings.TrimSuffix((d%day).Truncate(time.Minute).String(), "0s"))
}
