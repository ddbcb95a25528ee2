package cli

import (
	"bufio"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
)

// LongReport is the number of findings beyond which a report begins with its summary, and is grouped by server.
const LongReport = 20

// maxEdgeNames limits the DNS names by which one outside server is shown.
const maxEdgeNames = 3

// PrintPreview prints the effect of a change on the observed edges.
func (env *Env) PrintPreview(p api.Preview) {
	fresh, denials := Denials(p.Denies)
	summary := fmt.Sprintf("%s would break, %s would open",
		Plural(len(p.Breaks), "observed call", "observed calls"), Plural(len(p.Opens), "observed call", "observed calls"))
	if denials != "" {
		summary += "; " + denials
	}
	if len(p.Breaks)+len(fresh)+len(p.Opens) > LongReport {
		env.Stdout().Prose("%s", summary)
		fmt.Fprintln(env.Out)
	}

	// The policies are a detail, unless nothing else shows what changes.
	brief := env.Brief() && (len(p.Modes) > 0 || p.Effect != nil && len(p.Effect.Changes) > 0)
	for _, part := range []struct {
		verb  string
		names []string
	}{{"create", p.Created}, {"change", p.Changed}, {"remove", p.Removed}} {
		for _, name := range part.names {
			if !brief {
				fmt.Fprintf(env.Out, "would %s  %s\n", part.verb, name)
			}
		}
	}
	for _, m := range ShownModes(p.Modes, p.DisplayModes) {
		fmt.Fprintf(env.Out, "would set     %s\n", m)
	}
	env.PrintEffect(env.Out, p.Effect)
	env.PrintRows("breaks", p.Breaks)
	env.PrintRows("denies", fresh)
	if env.Brief() && len(p.Opens) > LongReport { // the summary has counted them
		env.PrintRows("opens", p.Opens[:LongReport])
		env.Stdout().Prose("To list all calls that would open, add --details.")
	} else {
		env.PrintRows("opens", p.Opens)
	}
	for _, e := range p.Unknown {
		env.PrintEdge("unknown", EdgeOfRow(&api.PreviewRow{Edge: e, Reason: "one of its endpoints cannot be identified"}))
	}
	for _, rule := range p.Unused {
		if !env.Brief() {
			env.Stdout().Item("unused  ", "%s: no observed connection needs it", rule)
		}
	}
	for _, w := range p.Warnings {
		env.Stdout().Warning("warning  ", "%s", terminal.Message(w))
	}
	caveats := env.PrintCaveats(env.Out, p.Risks, p.Incomplete)
	if !env.Brief() {
		env.Stdout().Prose("%s%s", summary, caveats)
	}
}

// PrintCaveats prints the limits of a preview, and returns the text to append to its summary line.
func (env *Env) PrintCaveats(w io.Writer, risks, incomplete []string) (summary string) {
	for _, text := range risks {
		env.Printer(w).Warning("risk  ", "%s", terminal.Message(text))
	}
	for _, text := range incomplete {
		env.Printer(w).Warning("incomplete  ", "%s", terminal.Message(text))
	}
	if len(risks) > 0 {
		summary = "; " + Plural(len(risks), "risk", "risks")
	}
	if len(incomplete) > 0 {
		summary += "; the preview is incomplete"
	}
	return summary
}

// Denials returns the edges that a change newly denies by policy while their mode still lets them pass, and a
// summary that includes edges denied earlier. The summary is empty if there are none.
func Denials(all []api.PreviewRow) (fresh []api.PreviewRow, text string) {
	for _, r := range all {
		if !r.Already {
			fresh = append(fresh, r)
		}
	}
	if len(all) == 0 {
		return nil, ""
	}
	text = "mode enforce would deny " + Plural(len(all), "observed call", "observed calls")
	switch old := len(all) - len(fresh); {
	case len(fresh) == 0:
		text += ", as before this change"
	case old > 0:
		text += fmt.Sprintf(", %d of them as before this change", old)
	}
	return fresh, text
}

// PrintRows is [Env.PrintEdges] for the rows of the daemon's preview.
func (env *Env) PrintRows(verb string, rows []api.PreviewRow) {
	edges := make([]Edge, len(rows))
	for i := range rows {
		edges[i] = EdgeOfRow(&rows[i])
	}
	env.PrintEdges(verb, edges)
}

// PrintEdges prints each edge with [Env.PrintEdge]. A long list is grouped by server.
func (env *Env) PrintEdges(verb string, edges []Edge) {
	if len(edges) > LongReport {
		edges = slices.SortedStableFunc(slices.Values(edges), func(a, b Edge) int { return strings.Compare(a.Server, b.Server) })
	}
	for _, e := range edges {
		env.PrintEdge(verb, e)
	}
}

// PrintEdge prints the effect on one edge, followed by the reason. Scripts match on verb.
func (env *Env) PrintEdge(verb string, e Edge) {
	server, seen := env.Show(e.Server), seenText(e)
	if _, err := netip.ParseAddr(e.Server); err == nil && len(e.Names) > 0 {
		server, seen = count.List(e.Names, maxEdgeNames), "at "+e.Server+", "+seen
	}
	env.Stdout().Toned(ToneOf(verb), verb+"  ", "%s → %s %s (%s)", env.Show(e.Client), server, PortOf(e.Protocol, e.Port), seen)
	if env.Brief() && verb != "unknown" {
		return
	}
	for part := range strings.SplitSeq(e.Reason, "; ") {
		env.Stdout().Item("         ", "%s", part)
	}
}

// Confirm prompts before a disruptive change. Without a terminal, the change is refused.
func (env *Env) Confirm(why string) error {
	if !env.Interactive {
		return Refused("%s; nothing was changed; use --yes to proceed", why)
	}
	fmt.Fprintf(env.Err, "%s. Continue? [y/N] ", why)
	line, err := bufio.NewReader(env.In).ReadString('\n')
	if answer := strings.ToLower(strings.TrimSpace(line)); err == nil && (answer == "y" || answer == "yes") {
		return nil
	}
	return Refused("%s; nothing was changed", why)
}

// Edge is an observed edge and the rule that would decide it.
type Edge struct {
	Client   string    `json:"client"`
	Server   string    `json:"server"`
	Protocol string    `json:"protocol"`
	Port     uint16    `json:"port"`
	Names    []string  `json:"names,omitempty"` // by which clients resolved an outside server
	Count    uint64    `json:"count"`
	Denied   uint64    `json:"denied"`
	First    time.Time `json:"first"`
	Last     time.Time `json:"last"`
	Side     string    `json:"side,omitempty"` // the end whose policy decides: egress or ingress
	Rule     string    `json:"rule,omitempty"` // the deciding rule; empty for the default verdict
	Reason   string    `json:"reason,omitempty"`
}

// EdgeOfRow converts a row of the daemon's preview.
func EdgeOfRow(r *api.PreviewRow) Edge {
	return Edge{
		Client: r.Client, Server: r.Server, Protocol: r.Protocol, Port: r.Port, Count: r.Count, Denied: r.Denied,
		Names: r.Names, First: r.First, Last: r.Last, Rule: r.Rule, Reason: r.Reason,
	}
}

func seenText(e Edge) string {
	text := "seen " + count.Of(e.Count, "time", "times")
	if e.Count == 0 {
		text = "denied " + count.Of(e.Denied, "time", "times")
	}
	if !e.Last.IsZero() {
		text += fmt.Sprintf(", last %s ago", Age(e.Last))
	}
	return text
}
