package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

func (a *app) clusterForget() *cobra.Command {
	var undo, yes bool
	cmd := &cobra.Command{
		Use:   "forget NODE",
		Short: "Remove a node that will not return, on all nodes",
		Long: `Remove a node that will not return, on all nodes: its workloads lose their identity at once, and its key is
refused. A machine that was installed anew under the same name has another key, and may join.

A node that is alive is refused: stop its bulkheadd first.`,
		Args:              cli.ExactArgs(1, "one: NODE"),
		ValidArgsFunction: a.oneOf(a.nodeNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !undo && !yes {
				if err := a.Confirm(fmt.Sprintf("this removes node %s and all that it told", args[0])); err != nil {
					return err
				}
			}
			r, err := a.Client().ClusterForget(cmd.Context(), api.ClusterForget{Node: args[0], Back: undo})
			if err != nil {
				return err
			}
			return a.Print(r, func() error {
				what := "is forgotten"
				if undo {
					what = "may come back"
				}
				_, err := fmt.Fprintf(a.Out, "node %s %s\n", args[0], what)
				return err
			})
		},
	}
	cmd.Flags().BoolVar(&undo, "undo", false, "let the node join again")
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask")
	return cmd
}
