package trafficcmd

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

// topEdge is the current traffic of one edge.
type topEdge struct {
	Client      string  `json:"client"`
	Server      string  `json:"server"`
	Protocol    string  `json:"protocol"`
	Port        uint16  `json:"port"`
	Bytes       float64 `json:"bytesPerSecond"`
	Connections float64 `json:"connectionsPerSecond"`
	Denied      float64 `json:"deniedPerSecond"`
}

// counterInterval is the interval at which the daemon reads the kernel's counters.
const counterInterval = 10 * time.Second

func (a *app) top() *cobra.Command {
	var service string
	var selected cli.ServiceFilter
	var limit int
	var interval time.Duration
	var before api.Graph
	var at time.Time
	var covered api.Coverage
	cmd := a.Listing(&cobra.Command{
		Use:   "top",
		Short: "List the edges with the most traffic",
		Long: `List the edges with the most traffic on all nodes, in bytes, new connections and denied connections per second.

On a terminal, the list refreshes until you press Ctrl-C; use --watch=false to print it once. The daemon reads
the kernel's counters every 10 seconds, so a shorter --interval shows spurious bursts.`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if at.IsZero() {
				var err error
				if selected, err = a.SelectServices(cmd.Context(), service); err != nil {
					return err
				}
				if before, covered, err = cli.Gather(cmd.Context(), a.Env, a.Client().Graph); err != nil {
					return err
				}
				at = time.Now()
				fmt.Fprintf(a.Err, "counting for %v\n", a.WatchInterval)
				if !cli.Sleep(cmd.Context(), a.WatchInterval) {
					return nil
				}
			}
			now, coverage, err := cli.Gather(cmd.Context(), a.Env, a.Client().Graph)
			for retry := 0; err == nil && !coverage.Equal(covered); retry++ { // if the responding nodes differ, their counters would distort the rates
				if a.WarnMissing(coverage); retry == 2 {
					return errors.New("the nodes that answer keep changing, so rates cannot be computed; select one with --node")
				}
				before = now
				covered = coverage
				at = time.Now()
				if !cli.Sleep(cmd.Context(), a.WatchInterval) {
					return nil
				}
				now, coverage, err = cli.Gather(cmd.Context(), a.Env, a.Client().Graph)
			}
			if err != nil {
				return err
			}
			a.WarnMissing(coverage)
			rows := busiest(before, now, time.Since(at), selected)
			before = now
			at = time.Now()
			if limit > 0 && len(rows) > limit {
				rows = rows[:limit]
			}
			return a.printTop(rows)
		},
	})
	cmd.PreRun = func(cmd *cobra.Command, _ []string) {
		a.WatchInterval = interval
		if !cmd.Flags().Changed("watch") {
			a.Watch = cli.IsTerminal(a.Out)
		}
	}
	cmd.Flags().DurationVar(&interval, "interval", counterInterval, "sampling interval")
	cmd.Flags().StringVar(&service, "service", "", "only edges involving this service")
	cmd.Flags().IntVar(&limit, "limit", 20, "maximum number of edges (0 for all)")
	a.CompleteServices(cmd, "service")
	return a.NodeFlag(cmd)
}

// busiest compares two readings of the graph.
func busiest(before, now api.Graph, took time.Duration, selected cli.ServiceFilter) []topEdge {
	type key struct {
		client, server, protocol string
		port                     uint16
	}
	old := map[key]api.Edge{}
	for _, e := range before.Edges {
		old[key{e.Client, e.Server, e.Protocol, e.Port}] = e
	}
	rate := func(now, before uint64) float64 {
		if now < before { // the daemon was restarted
			before = 0
		}
		return float64(now-before) / took.Seconds()
	}
	out := []topEdge{}
	for _, e := range now.Edges {
		if !selected.Matches(e.Client) && !selected.Matches(e.Server) {
			continue
		}
		o := old[key{e.Client, e.Server, e.Protocol, e.Port}]
		t := topEdge{Client: e.Client, Server: e.Server, Protocol: e.Protocol, Port: e.Port,
			Bytes: rate(e.Bytes, o.Bytes), Connections: rate(e.Count, o.Count), Denied: rate(e.Denied, o.Denied)}
		if t.Bytes+t.Connections+t.Denied > 0 {
			out = append(out, t)
		}
	}
	slices.SortStableFunc(out, func(a, b topEdge) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(b.Connections, a.Connections), cmp.Compare(b.Denied, a.Denied))
	})
	return out
}

func (a *app) printTop(rows []topEdge) error {
	name := func(e topEdge) string { return edgeArgs(e.Client, e.Server, e.Protocol, e.Port) }
	return cli.PrintList(a.Env, rows, rows, name, func() {
		var cells [][]string
		for _, e := range rows {
			cells = append(cells, []string{e.Client, e.Server, cli.PortOf(e.Protocol, e.Port), byteRate(e.Bytes), fmt.Sprintf("%.1f", e.Connections), fmt.Sprintf("%.1f", e.Denied)})
		}
		if len(rows) == 0 && a.WatchInterval < counterInterval {
			fmt.Fprintf(a.Err, "nothing was counted in %v: the daemon reads the kernel's counters every %v\n", a.WatchInterval, counterInterval)
		}
		a.Table("CLIENT SERVER PORT BYTES/S CONNECTIONS/S DENIED/S", cells)
	})
}

// byteRate formats a number of bytes with a suitable unit: 812, 4.2k, 31.0M.
func byteRate(n float64) string {
	for _, unit := range []string{"", "k", "M"} {
		if n < 1000 {
			return fmt.Sprintf("%.*f%s", min(len(unit), 1), n, unit)
		}
		n /= 1000
	}
	return fmt.Sprintf("%.1fG", n)
}
