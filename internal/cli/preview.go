package cli

import (
	"bufio"
	"fmt"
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

// PrintPreview prints what a change would do to the policies, the permissions and the observed edges.
func PrintPreview(v View, p api.Preview) {
	summary := fmt.Sprintf("%s would break, %s would open",
		Plural(len(p.Breaks), "observed call", "observed calls"), Plural(len(p.Opens), "observed call", "observed calls"))
	fresh, denials := Denials(p.Denies)
	if denials != "" {
		summary += "; " + denials
	}
	if len(p.Breaks)+len(fresh)+len(p.Opens) > LongReport {
		v.Prose("%s", summary)
		v.Line("")
	}

	// The policies are a detail, unless nothing else shows what changes.
	policies := v.DetailIf(len(p.Modes) > 0 || p.Effect != nil && len(p.Effect.Changes) > 0)
	for _, part := range []struct {
		verb  string
		names []string
	}{{"create", p.Created}, {"change", p.Changed}, {"remove", p.Removed}} {
		for _, name := range part.names {
			policies.Line("would %s  %s", part.verb, ShownPolicy(v.Platform, name))
		}
	}
	for _, m := range ShownModes(v.Platform, p.Modes, p.DisplayModes) {
		v.Line("would set     %s", m)
	}
	PrintEffect(v, p.Effect, Proposed)
	PrintFindings(v, p)
	v.Detail().Prose("%s%s", summary, CaveatSummary(p.Risks, p.Incomplete))
}

// PrintFindings prints the observed edges, the warnings and the caveats of a preview. They are the same in both tenses.
func PrintFindings(v View, p api.Preview) {
	fresh, _ := Denials(p.Denies)
	PrintRows(v, "breaks", p.Breaks)
	PrintRows(v, "denies", fresh)
	for i, e := range byServer(edgesOf(p.Opens)) {
		PrintEdge(v.DetailIf(i >= LongReport), "opens", e)
	}
	v.Omitted("", len(p.Opens)-LongReport)
	for _, e := range p.Unknown {
		PrintEdge(v, "unknown", EdgeOfRow(&api.PreviewRow{Edge: e, Reason: "one of its endpoints cannot be identified"}))
	}

	for _, rule := range p.Unused {
		name, part, _ := strings.Cut(rule, " ") // such as "shop/db ingress[1]"
		v.Detail().Item("unused  ", "%s: no observed connection needs it", strings.TrimSpace(v.Name(name)+" "+part))
	}
	PrintWarnings(v, p.Warnings)
	PrintCaveats(v, p.Risks, p.Incomplete)
}

// PrintWarnings prints Bulkhead's own warnings about a change.
func PrintWarnings(v View, warnings []string) { printLabeled(v, "warning  ", warnings) }

// PrintCaveats prints the limits of a preview.
func PrintCaveats(v View, risks, incomplete []string) {
	printLabeled(v, "risk  ", risks)
	printLabeled(v, "incomplete  ", incomplete)
}

func printLabeled(v View, label string, sentences []string) {
	for _, text := range sentences {
		v.Warning(label, "%s", terminal.Message(v.Invoked(text)))
	}
}

// CaveatSummary returns the text to append to the summary of a preview with these limits.
func CaveatSummary(risks, incomplete []string) (summary string) {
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

// PrintRows is [PrintEdges] for the rows of the daemon's preview.
func PrintRows(v View, verb string, rows []api.PreviewRow) { PrintEdges(v, verb, edgesOf(rows)) }

// PrintEdges prints each edge with [PrintEdge]. A long list is grouped by server.
func PrintEdges(v View, verb string, edges []Edge) {
	for _, e := range byServer(edges) {
		PrintEdge(v, verb, e)
	}
}

func edgesOf(rows []api.PreviewRow) []Edge {
	edges := make([]Edge, len(rows))
	for i := range rows {
		edges[i] = EdgeOfRow(&rows[i])
	}
	return edges
}

// byServer sorts a copy of a long list by server, and returns a short one as it is.
func byServer(edges []Edge) []Edge {
	if len(edges) <= LongReport {
		return edges
	}
	return slices.SortedStableFunc(slices.Values(edges), func(a, b Edge) int { return strings.Compare(a.Server, b.Server) })
}

// PrintEdge prints the effect on one edge, followed by the reason. Scripts match on verb.
func PrintEdge(v View, verb string, e Edge) {
	server, seen := v.End(e.Server), seenText(e)
	if _, err := netip.ParseAddr(e.Server); err == nil && len(e.Names) > 0 {
		server, seen = count.List(e.Names, maxEdgeNames), "at "+e.Server+", "+seen
	}
	v.Toned(ToneOf(verb), verb+"  ", "%s → %s %s (%s)", v.End(e.Client), server, PortOf(e.Protocol, e.Port), seen)
	for part := range strings.SplitSeq(e.Reason, "; ") {
		v.DetailIf(verb != "unknown").Item("         ", "%s", part)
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

	SharedCounts bool `json:"sharedCounts,omitempty"` // the counts and times are those of all outside clients of the port
}

// EdgeOfRow converts a row of the daemon's preview.
func EdgeOfRow(r *api.PreviewRow) Edge {
	return Edge{
		Client: r.Client, Server: r.Server, Protocol: r.Protocol, Port: r.Port, Count: r.Count, Denied: r.Denied,
		Names: r.Names, First: r.First, Last: r.Last, Rule: r.Rule, Reason: r.Reason, SharedCounts: r.SharedCounts,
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
	if e.SharedCounts {
		return "all outside clients together: " + text
	}
	return text
}
