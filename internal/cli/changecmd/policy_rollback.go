package changecmd

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
)

func (a *app) policyRollback() *cobra.Command {
	c := Change{Request: api.ApplyRequest{Do: api.DoRollback}, removals: true}
	cmd := &cobra.Command{
		Use:   "rollback [GENERATION]",
		Short: "Restore the policies and modes of an earlier generation",
		Long: `Restore the policies and modes of an earlier generation. The rollback creates a new generation. Generation 0
is the initial state. Without a number, the command reverts the change that awaits confirmation, or else the
latest change.

Policies in the watched directory (policyDir) can be changed only by editing their files, so a rollback that
affects them is refused. Use --keep-files to roll back everything else.

As "kubectl bulkhead", the command also reverts changes to policies and mode labels in the Kubernetes API, whoever
made them. Use --namespace to consider only one namespace.`,
		Args: cli.ArgCount("at most one: GENERATION", 0, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				n, err := a.generation(cmd, args[0])
				if err != nil {
					return err
				}
				c.Request.Generation = &n
			} else if err := a.checkLatestChange(cmd.Context(), "policy rollback"); err != nil {
				return err
			}
			if a.Kube == nil && a.NamespaceFlag() != "" {
				preview, err := a.Client().Preview(cmd.Context(), c.Request)
				if err == nil {
					err = a.CheckWithinNamespace(preview, "the rollback")
				}
				if err != nil {
					return err
				}
			}
			return a.run(cmd, &c)
		},
	}
	c.Flags(cmd)
	cmd.Flags().BoolVar(&c.Request.KeepFiles, "keep-files", false, "leave policies from policyDir unchanged")
	return cmd
}

// checkLatestChange refuses to revert a generation if the latest change was made in the Kubernetes API, which only the
// plugin can revert. path names the command.
func (a *app) checkLatestChange(ctx context.Context, path string) error {
	if a.Kube != nil {
		return nil
	}
	objects, _ := a.Client().ObjectHistory(ctx) // older daemons lack it, and the rollback reports other errors
	if len(objects.Changes) == 0 {
		return nil
	}
	own, err := a.Client().History(ctx, 1)
	if err != nil || policyhistory.GenerationIsLatest(own, policyhistory.OfObjects(objects, "")) {
		return err
	}
	return cli.Refused("the latest change was made in the Kubernetes API; "+
		"name a generation, or revert it with: kubectl bulkhead %s", path)
}

func (a *app) policyConfirm() *cobra.Command {
	return &cobra.Command{
		Use:   "confirm [GENERATION]",
		Short: "Confirm a change that was applied with --confirm-within",
		Args:  cli.ArgCount("at most one: GENERATION", 0, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var n uint64
			if len(args) == 1 {
				var err error
				if n, err = a.generation(cmd, args[0]); err != nil {
					return err
				}
			}
			return a.confirmGeneration(cmd, n)
		},
	}
}
