package trafficcmd

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

func (a *app) learn() *cobra.Command {
	return a.Listing(&cobra.Command{
		Use:   "learn",
		Short: "List each service's learning progress and readiness for enforcement",
		Long: `List each service's learning progress and readiness for enforcement.

  UNSEEN  upper bound on the share of future connections that will belong to a new call; ready at 1% or less
  ONCE    calls seen only once (-o wide); a high count suggests that more calls will appear`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			l, err := a.Client().Learning(cmd.Context())
			if err != nil {
				return err
			}
			name := func(s api.ServiceLearning) string { return s.Service }
			return cli.PrintList(a.Env, l, l.Services, name, func() { a.printLearning(l) })
		},
	})
}

func (a *app) printLearning(l api.Learning) {
	var rows [][]string
	for _, s := range append(l.Services, l.All) {
		name := quote.Text(s.Service)
		state := "ready"
		runs := strconv.Itoa(s.Runs)
		if s.Service == "" {
			name = "(all)"
			runs = ""
		}
		if !s.Ready {
			state = strings.Join(s.Missing, "; ")
		}
		if len(s.Uncalled) > 0 {
			state += "; no connections to " + strings.Join(s.Uncalled, ", ")
		}
		row := []string{name, cli.Since(s.Since), strconv.Itoa(s.Edges)}
		if a.Output == "wide" {
			row = append(row, strconv.Itoa(s.Once), cli.Since(s.LastNew), runs)
		}
		rows = append(rows, append(row, fmt.Sprintf("%.0f%%", math.Ceil(100*s.Unseen)), state))
	}
	header := "SERVICE WATCHED CALLS UNSEEN STATE"
	if a.Output == "wide" {
		header = "SERVICE WATCHED CALLS ONCE LAST-NEW RUNS UNSEEN STATE"
	}
	a.Table(header, rows)
	if l.All.Since != nil && time.Since(*l.All.Since) < 24*time.Hour {
		a.Stdout().Prose("observed for less than a day; daily and weekly traffic may be missing")
	}
	fmt.Fprintf(a.Out, "next: %s\n", l.Next)
}
