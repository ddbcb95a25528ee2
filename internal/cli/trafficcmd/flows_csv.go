package trafficcmd

import (
	"encoding/csv"
	"fmt"
	"io"
	"regexp"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// csvHeader has the names of the JSON fields. A new column goes at the end.
var csvHeader = []string{
	"time", "last", "node", "workload", "direction", "client", "clientWorkload", "clientIP",
	"server", "serverWorkload", "serverIP", "serverName", "protocol", "port", "verdict", "mode", "rule",
	"change", "changedAt", "count", "estimated", "open", "folded", "event", "process",
}

func writeFlowsCSV(w io.Writer, flows []api.Flow, header bool) error {
	var rows [][]string
	if header {
		rows = append(rows, csvHeader)
	}
	for _, f := range flows {
		rows = append(rows, csvCells(
			f.Time, f.Last, f.Node, f.Workload, f.Direction, f.Client, f.ClientWorkload, f.ClientIP,
			f.Server, f.ServerWorkload, f.ServerIP, f.Name, f.Protocol, f.Port, f.Verdict, f.Mode, f.Rule,
			f.Change, f.ChangedAt, f.Count, f.Estimated, f.Open, f.Folded, f.Event, processText(f.Process),
		))
	}
	return csv.NewWriter(w).WriteAll(rows)
}

// formula matches where a spreadsheet would begin a formula. In many locales it also splits cells at semicolons.
var formula = regexp.MustCompile(`(^|;)([\s"]*[-=+@＝＋－＠])`)

// csvCells formats values. Workloads choose DNS names and commands, so an apostrophe keeps a formula from running.
func csvCells(values ...any) []string {
	cells := make([]string, len(values))
	for i, value := range values {
		switch v := value.(type) {
		case string:
			cells[i] = formula.ReplaceAllString(quote.Text(v), "$1'$2")
		case time.Time:
			if !v.IsZero() {
				cells[i] = v.UTC().Format("2006-01-02T15:04:05.000Z")
			}
		default:
			cells[i] = fmt.Sprint(v)
		}
	}
	return cells
}
