package trafficcmd

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/history"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// maxNotes limits the gaps and the changes below a table without -o wide.
const maxNotes = 10

// flowNotes collects what a list of flows covers.
type flowNotes struct {
	since, until time.Time
	first        time.Time // of the first row
	limited      bool      // earlier rows are omitted
	estimated    bool
	coverage     api.Coverage // the nodes that any page lacks
	gaps         []api.Gap
	changes      map[changeKey]api.RecordedChange
	named        map[changeKey]bool // by a printed row
}

type changeKey struct {
	node string
	time int64
}

func (n *flowNotes) addPage(page api.Records, coverage api.Coverage) {
	if n.changes == nil {
		n.changes, n.named = map[changeKey]api.RecordedChange{}, map[changeKey]bool{}
	}
	for _, c := range page.Changes {
		n.changes[changeKey{c.Node, c.Time.UnixMilli()}] = c
	}
	for _, m := range coverage.Missing {
		if !slices.Contains(n.coverage.Missing, m) {
			n.coverage.Missing = append(n.coverage.Missing, m)
		}
	}
	n.gaps = history.MergeGaps(append(n.gaps, page.Gaps...))
}

func (n *flowNotes) addRows(rows []api.Flow) {
	for _, f := range rows {
		if n.first.IsZero() {
			n.first = f.Time
		}
		n.estimated = n.estimated || f.Estimated
		n.named[changeKey{f.Node, f.ChangedAt.UnixMilli()}] = true
	}
}

// printNotes states the period and its gaps on stderr, so that stdout has only rows in every format.
func (a *app) printNotes(n *flowNotes) {
	a.WarnMissing(n.coverage)
	if a.Watch {
		return
	}

	since, hint := n.since, ""
	if n.limited {
		since, hint = n.first, "; for earlier rows, use --since without --limit"
	}
	fmt.Fprintf(a.Err, "period   %s to %s %s%s\n", history.FormatTime(since), history.FormatTime(n.until), n.until.Local().Format("MST"), hint)

	var gaps []string
	for _, g := range n.gaps {
		if !g.Last.Before(since) {
			g.Workload, g.Service = a.ShowWorkload(g.Workload, g.Service), a.Show(g.Service)
			gaps = append(gaps, history.DescribeGap(g))
		}
	}
	a.printLatest("gap", gaps)

	if a.Output == "table" || a.Output == "wide" {
		a.printLatest("change", a.changeLines(n))
		if n.estimated {
			fmt.Fprintln(a.Err, "~        estimated from counters that are read every", counterInterval)
		}
	}
}

// changeLines describes the changes that the rows name, once for all nodes that give them the same number.
func (a *app) changeLines(n *flowNotes) (lines []string) {
	type change struct{ name, text string }
	var order []change
	nodes, times := map[change][]string{}, map[change]time.Time{}
	for _, c := range slices.SortedFunc(maps.Values(n.changes), func(a, b api.RecordedChange) int { return a.Time.Compare(b.Time) }) {
		if !n.named[changeKey{c.Node, c.Time.UnixMilli()}] {
			continue
		}
		key := change{changeName(c.Number, c.Time), policyhistory.DescribeChange(cli.ShownChange(a.Platform(), c))}
		if c.Late {
			key.text += " (found then; made earlier)"
		}
		if nodes[key] == nil {
			order, times[key] = append(order, key), c.Time
		}
		nodes[key] = append(nodes[key], c.Node)
	}
	for _, key := range order {
		lines = append(lines, fmt.Sprintf("%s on %s, %s: %s", key.name, count.List(nodes[key], 3), history.FormatTime(times[key]), key.text))
	}
	return lines
}

func (a *app) printLatest(label string, lines []string) {
	if omitted := len(lines) - maxNotes; omitted > 0 && a.Output == "table" {
		fmt.Fprintf(a.Err, "%-8s %d more; list all with -o wide\n", label, omitted)
		lines = lines[omitted:]
	}
	for _, line := range lines {
		fmt.Fprintf(a.Err, "%-8s %s\n", label, quote.Text(line))
	}
}
