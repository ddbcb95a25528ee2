package clustercmd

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
		Short: "Permanently remove a node from the cluster",
		Long: `Permanently remove a node from the cluster. Its workloads lose their identity immediately, and all nodes
reject its key. A machine that is reinstalled under the same name has a new key and can join.

A running node cannot be removed; stop its bulkheadd first. If only its daemon is down, repair that instead.
In Kubernetes, a node that has pods stays missing until its Node object is deleted.`,
		Args:              cli.ArgCount("one: NODE", 1),
		ValidArgsFunction: a.OneOf(a.MemberNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !undo && !yes {
				if err := a.Confirm(fmt.Sprintf("this removes node %s and the identities of its workloads", args[0])); err != nil {
					return err
				}
			}
			r, err := a.Client().ClusterForget(cmd.Context(), api.ClusterForget{Node: args[0], Back: undo})
			if err != nil {
				return err
			}
			return a.Print(r, func() {
				outcome := "is forgotten"
				if undo {
					outcome = "may rejoin"
				}
				fmt.Fprintf(a.Out, "node %s %s\n", args[0], outcome)
			})
		},
	}
	cmd.Flags().BoolVar(&undo, "undo", false, "allow the node to rejoin")
	cmd.Flags().BoolVar(&yes, "yes", false, "do not prompt for confirmation")
	return cmd
}
