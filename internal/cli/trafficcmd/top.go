package trafficcmd

import (
	"cmp"
	"context"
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
	s := &sampler{app: a}
	var interval time.Duration
	cmd := a.Listing(&cobra.Command{
		Use:   "top",
		Short: "List the calls with the most traffic",
		Long: `List the calls with the most traffic on all nodes, in bytes, new connections and denied connections per second.

On a terminal, the list refreshes until you press Ctrl-C; use --watch=false to print it once. The daemon reads
the kernel's counters every 10 seconds, so a shorter --interval shows spurious bursts, and the rates are estimates.`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return s.printRates(cmd.Context()) },
	})
	cmd.PreRun = func(cmd *cobra.Command, _ []string) {
		a.WatchInterval = interval
		if !cmd.Flags().Changed("watch") {
			a.Watch = cli.IsTerminal(a.Out)
		}
	}
	cmd.Flags().DurationVar(&interval, "interval", counterInterval, "sampling interval")
	cmd.Flags().StringVar(&s.service, "service", "", "only calls involving this service")
	cmd.Flags().IntVar(&s.limit, "limit", 20, "maximum number of calls (0 for all)")
	a.CompleteServices(cmd, "service")
	return a.NodeFlag(cmd)
}

// sample is the graph at one time, and the nodes that contributed to it.
type sample struct {
	graph    api.Graph
	coverage api.Coverage
	at       time.Time
}

// sampler computes rates from consecutive samples. It keeps the last one between the refreshes of --watch.
type sampler struct {
	*app
	service  string
	limit    int
	selected cli.ServiceFilter
	last     sample
}

func (s *sampler) take(ctx context.Context) (sample, error) {
	graph, coverage, err := cli.Gather(ctx, s.Env, s.Client().Graph)
	return sample{graph, coverage, time.Now()}, err
}

// printRates prints the rates since the last sample. The first call takes that sample and waits for one interval.
func (s *sampler) printRates(ctx context.Context) (err error) {
	const maxRetries = 2
	if s.last.at.IsZero() {
		if s.selected, err = s.SelectServices(ctx, s.service); err != nil {
			return err
		}
		if s.last, err = s.take(ctx); err != nil {
			return err
		}
		fmt.Fprintf(s.Err, "counting for %v\n", s.WatchInterval)
		if !cli.Sleep(ctx, s.WatchInterval) {
			return nil
		}
	}
	for retry := 0; ; retry++ {
		previous := s.last
		if s.last, err = s.take(ctx); err != nil {
			return err
		}
		s.WarnMissing(s.last.coverage)
		if s.last.coverage.Equal(previous.coverage) { // if the responding nodes differ, their counters would distort the rates
			rows := busiest(previous.graph, s.last.graph, s.last.at.Sub(previous.at), s.selected)
			if s.limit > 0 && len(rows) > s.limit {
				rows = rows[:s.limit]
			}
			return s.printTop(rows)
		}
		if retry == maxRetries {
			return errors.New("the nodes that answer keep changing, so rates cannot be computed; select one with --node")
		}
		if !cli.Sleep(ctx, s.WatchInterval) {
			return nil
		}
	}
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
			cells = append(cells, []string{
				e.Client, e.Server, cli.PortOf(e.Protocol, e.Port),
				byteRate(e.Bytes), fmt.Sprintf("%.1f", e.Connections), fmt.Sprintf("%.1f", e.Denied),
			})
		}
		if len(rows) == 0 && a.WatchInterval < counterInterval {
			a.Stderr().Prose("nothing was counted in %v: the daemon reads the kernel's counters every %v",
				a.WatchInterval, counterInterval)
		}
		a.Table("CLIENT SERVER PORT BYTES/S CONNECTIONS/S DENIED/S", cells)
	})
}

// byteRate formats a number of bytes with a suitable unit: 812, 4.2k, 31.0M.
func byteRate(n float64) string {
	if n < 1000 {
		return fmt.Sprintf("%.0f", n)
	}
	for _, unit := range []string{"k", "M"} {
		n /= 1000
		if n < 1000 {
			return fmt.Sprintf("%.1f%s", n, unit)
		}
	}
	return fmt.Sprintf("%.1fG", n/1000)
}
