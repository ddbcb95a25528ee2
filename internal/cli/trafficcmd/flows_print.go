package trafficcmd

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// tableRows is the number of rows after which a table is printed, and another begins.
const tableRows = 20_000

// flowPrinter prints a list of flows in parts.
type flowPrinter struct {
	*app
	dated       bool // the user chose a period
	begun       bool
	connections *reports        // for the next table
	names       map[string]bool // printed with -o name
}

// print prints the next flows. last ends the list.
func (p *flowPrinter) print(flows []api.Flow, last bool) error {
	if len(flows) == 0 && !last {
		return nil
	}
	first := !p.begun
	if first {
		p.begun, p.connections = true, reportsOf(nil)
	}
	switch p.Output {
	case "csv":
		return writeFlowsCSV(p.Out, flows, first)
	case "json":
		return p.printJSON(flows, first, last)
	case "yaml": // consecutive lists are one list
		if len(flows) == 0 && !first {
			return nil
		}
		return p.Print(append([]api.Flow{}, flows...), nil)
	}

	// The newest rows wait for the report of their other end.
	for _, f := range flows {
		p.connections.join(f)
	}
	ready := p.connections.rows
	if !last {
		end := ready[len(ready)-1].Time
		ready = ready[:slices.IndexFunc(ready, func(f api.Flow) bool { return end.Sub(f.Time) <= sameRow })]
		if len(ready) < tableRows {
			return nil
		}
	}
	p.connections = reportsOf(p.connections.rows[len(ready):])
	return cli.PrintList(p.Env, nil, ready, p.newName, func() { p.table(ready) })
}

// newName returns the name of a flow, or "" if it was returned before.
func (p *flowPrinter) newName(f api.Flow) string {
	name := edgeArgs(f.Client, f.Server, f.Protocol, f.Port)
	isLookup := f.Protocol == api.ProtocolLookup
	if isLookup {
		name = f.Client + " " + f.Name + " " + api.ProtocolLookup
	}
	if p.names[name] || f.Folded || isLookup && f.Name == "" {
		return ""
	}
	if p.names == nil {
		p.names = map[string]bool{}
	}
	p.names[name] = true
	return name
}

// printJSON prints a part of one array.
func (p *flowPrinter) printJSON(flows []api.Flow, first, last bool) error {
	if first && last {
		return p.Print(append([]api.Flow{}, flows...), nil)
	}
	var b bytes.Buffer
	for i, f := range flows {
		item, err := json.MarshalIndent(f, "  ", "  ")
		if err != nil {
			return err
		}
		separator := ","
		if first && i == 0 {
			separator = "["
		}
		fmt.Fprintf(&b, "%s\n  %s", separator, item)
	}
	if last {
		b.WriteString("\n]\n")
	}
	_, err := p.Out.Write(quote.JSON(b.Bytes()))
	return err
}

// table prints a row for each connection.
func (p *flowPrinter) table(connections []api.Flow) {
	wide := p.Output == "wide"
	showNodes := wide && slices.ContainsFunc(connections, func(f api.Flow) bool {
		return f.Node != connections[0].Node || strings.Contains(f.Node, ",")
	})
	header := "TIME EVENT VERDICT CLIENT SERVER PORT COUNT REPORTED-BY RULE"
	if p.dated {
		header = "TIME LAST EVENT VERDICT CLIENT SERVER PORT COUNT WORKLOADS RULE"
	}
	if wide {
		header += " APP-PROTOCOL PROCESS"
	}
	if showNodes {
		header += " NODE"
	}

	var rows [][]string
	for _, f := range connections {
		row := p.cells(f)
		if wide {
			row = append(row, f.AppProtocol, processText(f.Process))
		}
		if showNodes {
			row = append(row, f.Node)
		}
		rows = append(rows, row)
	}
	switch {
	case len(rows) > 0 || p.Watch:
	case p.dated:
		fmt.Fprintln(p.Err, "no matching flows were recorded in this period")
	default:
		fmt.Fprintln(p.Err, "no recent flows; for all learned connections, run: bulkhead graph")
	}
	p.Table(header, rows)
}

func (p *flowPrinter) cells(f api.Flow) []string {
	row := []string{cli.Clock(f.Time)}
	workloads := p.ShowWorkload(f.Workload, f.Client)
	if workloads == f.Workload {
		workloads = p.ShowWorkload(f.Workload, f.Server)
	}
	if p.dated {
		row = []string{f.Time.Local().Format("2006-01-02T15:04:05"), cli.Clock(f.Last)}
		workloads = strings.Trim(p.ShowWorkload(f.ClientWorkload, f.Client)+","+p.ShowWorkload(f.ServerWorkload, f.Server), ",")
	}

	event, port, rule := eventText(f.Event), portText(f), f.Rule
	if f.Open && f.Count == 0 {
		event = "open"
	}
	if f.Folded && f.Port == 0 && f.Protocol != api.ProtocolLookup {
		port = "(several)"
	}
	if p.dated && f.Mode == "learn" && rule != "" { // the call passed whatever that policy says
		rule += ", mode learn"
	}
	if !f.ChangedAt.IsZero() {
		rule = strings.TrimSpace(rule + " (change " + changeName(f.Change, f.ChangedAt) + ")")
	}
	return append(row, event, f.Verdict+cli.OnDenyText(f.Verdict, f.OnDeny), f.Client, serverOf(f), port, countText(f), workloads, rule)
}

func portText(f api.Flow) string {
	if f.Protocol == api.ProtocolLookup {
		return "-"
	}
	return cli.PortOf(f.Protocol, f.Port)
}

func countText(f api.Flow) string {
	if f.Estimated {
		return "~" + strconv.FormatUint(f.Count, 10)
	}
	return strconv.FormatUint(f.Count, 10)
}

// changeName returns the number of a change, or its time if it has none.
func changeName(number uint64, at time.Time) string {
	if number == 0 {
		return "at " + cli.Clock(at)
	}
	return command.ChangeName(number)
}
