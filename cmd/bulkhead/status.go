package main

import (
	"fmt"
	"sort"
	"strings"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

func (a *app) status() *cobra.Command {
	return &cobra.Command{
		Use:   "status",
		Short: "Show this node's workloads, modes, policies and warnings",
		Args:  cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			s, err := a.Client().Status(cmd.Context())
			if err != nil {
				return err
			}
			return a.Print(s, func() error { return a.printStatus(s) })
		},
	}
}

func (a *app) printStatus(s api.Status) error {
	modes := make([]string, 0, len(s.Modes))
	for mode, n := range s.Modes {
		modes = append(modes, fmt.Sprintf("%d %s", n, mode))
	}
	sort.Strings(modes)
	c := s.Counters
	fmt.Fprintf(a.Out, "daemon     bulkheadd %s on %s, pid %d, up %s, kernel %s\n", s.Version, s.Node, s.PID, cli.Age(s.Started), s.Kernel)
	if s.Role != "" {
		fmt.Fprintf(a.Out, "your role  %s\n", s.Role)
	}
	shadows := ""
	if s.Shadows > 0 {
		shadows = ", " + cli.Plural(s.Shadows, "shadow", "shadows")
	}
	fmt.Fprintf(a.Out, "workloads  %d on this node\n", s.Workloads)
	if len(modes) > 0 {
		fmt.Fprintf(a.Out, "services   %d: %s\n", s.Services, strings.Join(modes, ", "))
	}
	fmt.Fprintf(a.Out, "policies   %d active%s, generation %d\n", s.Policies, shadows, s.Generation)
	fmt.Fprintf(a.Out, "graph      %s seen on this node\n", cli.Plural(s.Edges, "edge", "edges"))
	fmt.Fprintf(a.Out, "verdicts   %d denied, %d would be denied in mode enforce, %s sent; on this node, since its daemon started\n", c.Denied, c.WouldDeny, count.Of(c.Alerts, "alert", "alerts"))
	if m := s.Cluster; m != nil {
		dead := ""
		if len(m.Dead) > 0 {
			dead = ", dead: " + strings.Join(m.Dead, ", ")
		}
		fmt.Fprintf(a.Out, "cluster    %s, %s alive%s\n", m.Name, cli.Plural(m.Alive, "node", "nodes"), dead)
	}
	a.printKubernetes(s.Kubernetes)
	if p := s.Pending; p != nil {
		fmt.Fprintf(a.Out, "pending    generation %d by %s is rolled back in %.0fs unless confirmed: bulkhead policy confirm\n", p.Generation, p.Who, p.Seconds)
	}
	for _, e := range s.Expiring {
		fmt.Fprintf(a.Out, "expires    %s\n", e)
	}
	a.printUnprotected(s.Unprotected)
	for _, w := range s.Warnings {
		fmt.Fprintf(a.Out, "warning    %s\n", w)
	}
	for _, e := range s.PolicyErrors {
		fmt.Fprintf(a.Out, "refused    %s\n", e)
	}
	return nil
}
