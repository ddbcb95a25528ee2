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
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

const (
	// listedClients limits the clients of one service, and of one opening.
	listedClients = 5
	// confirmTime is the longest time between a change and the open period that it is shown with.
	confirmTime = 5 * time.Second
)

// opening is a period in which a service was open, a change that allowed more, or a change with the period that it began.
type opening struct {
	past.Period              // only From is set if there is none
	change      *past.Change // may be nil
}

// openingsOf returns the openings of a service in order.
func openingsOf(s *past.Service) (out []opening) {
	for _, p := range s.Periods {
		if p.Status == past.Open {
			out = append(out, opening{Period: p})
		}
	}
	for i := range s.Changes {
		c := &s.Changes[i]
		admits := slices.ContainsFunc(c.Widened, func(w api.Widening) bool { return w.Direction != "egress" })
		began := func(o opening) bool { return o.change == nil && o.From.Sub(c.Time).Abs() <= confirmTime }
		if k := slices.IndexFunc(out, began); admits && k >= 0 {
			out[k].change = c
		} else {
			out = append(out, opening{past.Period{From: c.Time}, c})
		}
	}
	slices.SortStableFunc(out, func(a, b opening) int { return a.From.Compare(b.From) })
	return out
}

// admitted reports whether some calls of a client belong to the opening.
func (o opening) admitted(c *past.Caller) bool {
	if !c.Change.IsZero() {
		return o.change != nil && o.change.Time.Equal(c.Change)
	}
	return !c.First.After(o.To) && !c.Last.Before(o.From)
}

// needsOpening reports whether a client would have been blocked without an opening.
func needsOpening(c *past.Caller) bool {
	return c.Verdict == api.VerdictAlert || c.Rule == "" || !c.Change.IsZero()
}

// strangersOf returns the exposed clients, except those whose rule is known to be an ordinary one.
func strangersOf(s *past.Service) []*past.Caller {
	return slices.DeleteFunc(slices.Clone(s.Callers), func(c *past.Caller) bool {
		whileEnforced := slices.ContainsFunc(s.Periods, func(p past.Period) bool {
			return p.Status == past.Enforced && c.First.Before(p.To) && c.Last.After(p.From)
		})
		return !c.Exposed || !needsOpening(c) && (c.Mode == "alert" || c.Mode == "enforce" && whileEnforced)
	})
}

// printOpenings is the brief form of [app.printPast]. node is that of the daemon if each node numbers the changes itself.
func (a *app) printOpenings(x past.Exposure, node string) {
	at := cli.Date
	if x.Since.Local().Format(time.DateOnly) == x.Until.Local().Format(time.DateOnly) {
		at = cli.Clock
	}

	out := a.Stdout()
	intro := fmt.Sprintf("From %s to %s %s, ", at(x.Since), at(x.Until), x.Until.Local().Format("MST"))
	for _, s := range x.Services {
		openings, strangers := openingsOf(s), strangersOf(s)
		out.Prose("%s%s %s.", intro, s.Service, openText(s))
		intro = ""
		if len(openings) > 0 {
			out.Prose("%s", strangersText(strangers))
			fmt.Fprintln(a.Out)
			for _, o := range openings {
				a.printOpening(o, strangers, at, node)
			}
			fmt.Fprintln(a.Out)
		}
		if unknown := s.Time(past.Unknown); unknown > 0 && (len(openings) > 0 || s.Time(past.Enforced) > 0) {
			out.Prose("Another %s are unknown.", lasting(unknown))
		}
	}

	for _, line := range cli.MissingLines(x.Missing) {
		out.Prose("There was no answer from %s.", line)
	}
	var nodes, reasons []string
	for _, g := range x.Gaps {
		nodes, reasons = append(nodes, g.Node), append(reasons, history.GapReason(g))
	}
	if len(x.Gaps) > 0 {
		out.Prose("The history of %s has gaps: %s.", cli.NodeNames(ordered.Union(nodes)), strings.Join(ordered.Union(reasons), "; "))
	}
	out.Prose("To list every call, add --details.")
}

// openText says how often and how long a service was open. Adjacent periods count once.
func openText(s *past.Service) string {
	times := 0
	for i, p := range s.Periods {
		if p.Status == past.Open && (i == 0 || s.Periods[i-1].Status != past.Open) {
			times++
		}
	}
	switch open, enforced := s.Time(past.Open), s.Time(past.Enforced); {
	case times > 1:
		return fmt.Sprintf("was open %d times, for %s in all", times, lasting(open))
	case times == 1:
		return "was open for " + lasting(open)
	case len(s.Changes) > 0:
		return fmt.Sprintf("was not seen to be open, but %s allowed more", cli.Plural(len(s.Changes), "change", "changes"))
	case enforced > 0:
		return "was enforced for " + lasting(enforced)
	}
	return "has an unknown history"
}

func strangersText(strangers []*past.Caller) string {
	if len(strangers) == 0 {
		return "No client was seen that got in only because of that."
	}
	why := "only because of that"
	if slices.ContainsFunc(strangers, func(c *past.Caller) bool { return !needsOpening(c) }) {
		why = "meanwhile"
	}
	clients := ordered.Union(cli.Names(strangers, clientOf))
	calls := ordered.Union(cli.Names(strangers, func(c *past.Caller) string { return clientOf(c) + " on " + cli.PortOf(c.Protocol, c.Port) }))
	return fmt.Sprintf("%s got in %s: %s.", cli.Plural(len(clients), "client", "clients"), why, count.List(calls, listedClients))
}

func clientOf(c *past.Caller) string { return cli.PeerName(cmp.Or(c.Client, "others")) }

// printOpening prints the cause of an opening, and who got in.
func (a *app) printOpening(o opening, strangers []*past.Caller, at func(time.Time) string, node string) {
	label, cause := at(o.From), "It was open: "+o.Reason
	if o.Status == past.Open {
		label += " to " + at(o.To)
	}
	if o.change != nil {
		cause = a.changeText(*o.change, node)
		if o.Status != past.Open {
			cause += ", which allowed " + a.gainsText(o.change.Widened)
		}
	}
	width := len(at(o.From) + " to " + at(o.From) + "  ")
	a.Stdout().Item(fmt.Sprintf("%-*s", width, label), "%s.", cause)

	admitted := slices.DeleteFunc(slices.Clone(strangers), func(c *past.Caller) bool { return !o.admitted(c) })
	for _, c := range admitted[:min(len(admitted), listedClients)] {
		text := "connected " + count.Of(c.Count, "time", "times")
		switch {
		case c.Count == 0:
			text = "kept a connection open"
		case c.Change.IsZero() && (c.First.Before(o.From.Add(-confirmTime)) || c.Last.After(o.To.Add(confirmTime))):
			text += " from " + at(c.First) + " to " + at(c.Last) // the count is not that of this period alone
		case c.Estimated:
			text = "connected about " + count.Of(c.Count, "time", "times")
		}
		a.Stdout().Item(strings.Repeat(" ", width), "%s %s.", clientOf(c), text)
	}
	if more := len(admitted) - listedClients; more > 0 {
		a.Stdout().Item(strings.Repeat(" ", width), "So did %d more.", more)
	}
}

// changeText returns a text such as "admin set mode alert (change 7)".
func (a *app) changeText(c past.Change, node string) string {
	text := history.DescribeChange(cli.ShownChange(a.Platform(), c))
	if len(c.Edits) > 0 && c.Who != "" && c.Number != 0 {
		e := c.Edits[0]
		isOther := func(o api.RecordedEdit) bool {
			return o.Kind != api.EditMode && o.Kind != api.EditModeLabel || o.After != e.After
		}
		switch {
		case e.After != "" && !slices.ContainsFunc(c.Edits, isOther):
			text = c.Who + " set mode " + e.After
		case len(c.Edits) == 1 && e.What != "":
			text = fmt.Sprintf("%s %s %s %s", c.Who, e.What, e.Kind, strings.TrimPrefix(e.Namespace+"/"+e.Name, "/"))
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
