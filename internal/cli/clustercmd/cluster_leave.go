package clustercmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

func (a *app) clusterLeave() *cobra.Command {
	var undo bool
	cmd := &cobra.Command{
		Use:   "leave",
		Short: "Make this node leave the cluster when bulkheadd is stopped",
		Long: `Make this node leave the cluster when bulkheadd is stopped. Its workloads then lose their identity on the
other nodes immediately, so drain the node first. Without this command, a stopped node counts as failed, and
its workloads keep their identity for cluster.grace because they may still be running.

The node rejoins when bulkheadd starts again.`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			r, err := a.Client().ClusterLeave(cmd.Context(), api.ClusterLeave{Stay: undo})
			if err != nil {
				return err
			}
			return a.Print(r, func() {
				outcome := "leaves the cluster when bulkheadd is stopped; stop it now"
				if undo {
					outcome = "stays"
				}
				fmt.Fprintf(a.Out, "node %s %s\n", r.Node, outcome)
			})
		},
	}
	cmd.Flags().BoolVar(&undo, "undo", false, "cancel the request to leave")
	return cmd
}
