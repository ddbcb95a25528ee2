package policycmd

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/release"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
)

// detail is the indentation of the lines that explain a finding.
const detail = "         "

// namesPerLine limits the services in one line of a long report.
const namesPerLine = 6

// isLong reports whether a report is too long to be read without a summary.
func (r *checkedRelease) isLong() bool {
	findings := len(r.Lost) + len(r.Open) + len(r.Closed) + len(r.Hooks) + len(r.Order) + len(r.CutOff)
	return len(r.Denied)+len(r.Hints)+len(r.Unknowns)+findings > cli.LongReport
}

// printRelease prints the findings. A long report has one line for those that differ only in their client or service,
// unless the output is wide.
func (a *app) printRelease(r *checkedRelease) {
	out := a.Stdout()
	folds := r.isLong() && a.Output != "wide"
	a.printCalls(r, folds)
	a.printReleaseFindings(r, folds)

	for _, path := range r.Written {
		out.Verbatim("wrote  ", path)
	}
	if folds {
		out.Prose("to list each finding with its source and its command, add: %s", terminal.Verbatim("-o wide"))
	}
	if r.Next != "" {
		out.Verbatim("next: ", r.Next)
	} else if r.Fixable() && !r.wrote {
		out.Prose("to write the missing rules, add: %s", terminal.Verbatim("--out DIRECTORY"))
	}
	a.printReleaseTotals(r)
}

func (a *app) printReleaseTotals(r *checkedRelease) {
	a.Stdout().Prose("%s checked, %s skipped: %s would be denied, %s, %d would be open, %d cut off; "+
		"%s, %s; undeclared new calls are not checked%s",
		cli.Plural(r.Workloads, "workload", "workloads"), cli.Plural(r.Skipped, "object", "objects"),
		cli.Plural(len(r.Denied), "call", "calls"),
		cli.Plural(len(r.Lost), "workload would lose its policy", "workloads would lose their policy"),
		len(r.Open), len(r.CutOff),
		cli.Plural(len(r.Hints), "hint", "hints"), cli.Plural(len(r.Unknowns), "unknown", "unknowns"), r.outcome())
}

// outcome returns the end of the last line, if --out has the rules for denied calls.
func (r *checkedRelease) outcome() string {
	if !r.wrote || !r.Fixable() {
		return ""
	}
	verb := "wrote"
	if len(r.Written) == 0 {
		verb = "the directory already has"
	}
	fixed := slices.DeleteFunc(slices.Clone(r.Denied), func(d release.Denial) bool { return d.Obstacle != "" })
	return fmt.Sprintf("; %s the rules for %d of the denied calls, so apply them before you deploy", verb, len(fixed))
}

// maxSummaryServers limits the table at the beginning of a long report.
const maxSummaryServers = 10

// printReleaseSummary prints the totals, and the servers with the most denied calls.
func (a *app) printReleaseSummary(r *checkedRelease) {
	a.printReleaseTotals(r)
	fmt.Fprintln(a.Out)

	servers := byServer(r)
	if len(servers) == 0 {
		return
	}
	var rows [][]string
	for _, s := range servers[:min(len(servers), maxSummaryServers)] {
		rows = append(rows, []string{s.name, strconv.Itoa(len(s.denied)), strconv.Itoa(len(s.hints))})
	}
	a.Table("SERVER BREAKS HINTS", rows)
	if more := len(servers) - len(rows); more > 0 {
		fmt.Fprintf(a.Out, "… and %s\n", cli.Plural(more, "more server", "more servers"))
	}
	fmt.Fprintln(a.Out)
}

// serverCalls are the denied calls to one server.
type serverCalls struct {
	name          string
	denied, hints []release.Denial
}

// byServer groups the calls of a report. The servers with the most calls that break come first.
func byServer(r *checkedRelease) []*serverCalls {
	index := map[string]*serverCalls{}
	for _, d := range slices.Concat(r.Denied, r.Hints) {
		index[d.Server] = &serverCalls{name: d.Server}
	}
	for _, d := range r.Denied {
		index[d.Server].denied = append(index[d.Server].denied, d)
	}
	for _, d := range r.Hints {
		index[d.Server].hints = append(index[d.Server].hints, d)
	}
	return slices.SortedFunc(maps.Values(index), func(a, b *serverCalls) int {
		return cmp.Or(len(b.denied)-len(a.denied), len(b.hints)-len(a.hints), strings.Compare(a.name, b.name))
	})
}

func (a *app) printCalls(r *checkedRelease, folds bool) {
	servers := []*serverCalls{{denied: r.Denied, hints: r.Hints}}
	if r.isLong() {
		servers = byServer(r)
	}
	printList := a.printEachCall
	if folds {
		printList = a.printFoldedCalls
	}
	for _, s := range servers {
		printList(terminal.Loss, "breaks  ", s.denied)
		printList(terminal.Warning, "hint  ", s.hints)
	}
}

func (a *app) printEachCall(tone terminal.Tone, label string, calls []release.Denial) {
	out := a.Stdout()
	for _, d := range calls {
		out.Toned(tone, label, "%s → %s%s", a.Show(d.Client), a.Show(d.Server), portSuffix(d))
		out.Item(detail, "%s", d.Reason)
		if d.Obstacle != "" {
			out.Item(detail, "no rule can be written: %s", terminal.Message(d.Obstacle))
		}
		if d.IfUnused != "" {
			out.Item(detail, "if the call is never made, add: %s", terminal.Verbatim("--answer "+quote.Shell(d.IfUnused)))
		}
		for _, command := range d.Commands {
			out.Item(detail, "to allow it: %s", terminal.Verbatim(command))
		}
	}
}

// printFoldedCalls prints the calls to one server. It names every client, because --out writes a rule for each.
func (a *app) printFoldedCalls(tone terminal.Tone, label string, calls []release.Denial) {
	out := a.Stdout()
	for _, alike := range groupBy(calls, func(d release.Denial) [2]string { return [2]string{portSuffix(d), d.Obstacle} }) {
		d := alike[0]
		clients := ordered.Union(cli.Names(alike, func(d release.Denial) string { return a.Show(d.Client) }))
		for some := range slices.Chunk(clients, namesPerLine) {
			out.Toned(tone, label, "%s → %s%s", strings.Join(some, ", "), a.Show(d.Server), portSuffix(d))
		}
		if d.Obstacle != "" {
			out.Item(detail, "no rule can be written: %s", terminal.Message(d.Obstacle))
		}
	}
}

// portSuffix returns a space and the port of a call, or "" if that is not known.
func portSuffix(d release.Denial) string {
	if d.Port == 0 {
		return ""
	}
	return " " + cli.PortOf(d.Protocol, d.Port)
}

func (a *app) printReleaseFindings(r *checkedRelease, folds bool) {
	type line struct {
		tone          terminal.Tone
		label, reason string
	}
	type finding struct {
		line
		subject, command string
	}
	var all []finding
	for _, kind := range []struct {
		tone     terminal.Tone
		label    string
		findings []release.Finding
	}{
		{terminal.Loss, "loses  ", r.Lost}, {terminal.Warning, "open  ", r.Open}, {"", "closed  ", r.Closed},
		{terminal.Loss, "hook  ", r.Hooks}, {terminal.Loss, "cut off  ", r.CutOff}, {terminal.Warning, "order  ", r.Order},
	} {
		for _, f := range kind.findings {
			all = append(all, finding{line{kind.tone, kind.label, f.Reason}, a.Show(f.Service), ""})
		}
	}
	for _, u := range r.Unknowns {
		all = append(all, finding{line{terminal.Warning, "unknown  ", u.Reason}, a.Show(u.Subject), u.Command})
	}

	groups := slices.Collect(slices.Chunk(all, 1))
	if folds {
		groups = groupBy(all, func(f finding) line { return f.line })
	}
	out := a.Stdout()
	for _, alike := range groups {
		f := alike[0]
		subjects := cli.Names(alike, func(f finding) string { return f.subject })
		out.Toned(f.tone, f.label, "%s: %s", count.List(subjects, namesPerLine), f.reason)
		if f.command != "" && len(alike) > 1 {
			out.Item(detail, "to cover the first: %s", terminal.Verbatim(f.command))
		} else if f.command != "" {
			out.Item(detail, "to cover it: %s", terminal.Verbatim(f.command))
		}
	}
}

// groupBy splits a list into the items that have equal keys, in the order of their first occurrence.
func groupBy[T any, K comparable](list []T, key func(T) K) (groups [][]T) {
	index := map[K]int{}
	for _, item := range list {
		i, found := index[key(item)]
		if !found {
			i = len(groups)
			index[key(item)] = i
			groups = append(groups, nil)
		}
		groups[i] = append(groups[i], item)
	}
	return groups
}
