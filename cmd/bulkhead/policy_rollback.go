package main

import (
	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

func (a *app) policyRollback() *cobra.Command {
	c := change{req: api.ApplyRequest{Do: api.DoRollback}, removals: true}
	cmd := &cobra.Command{
		Use:   "rollback [GENERATION]",
		Short: "Restore the policies and modes of an earlier generation",
		Long: `Restore the policies and modes of an earlier generation. The rollback creates a new generation. Generation 0
is the initial state. Without a number, the command reverts the change that awaits confirmation, or else the
latest change.

Policies in the watched directory (policyDir) can be changed only by editing their files, so a rollback that
affects them is refused. Use --keep-files to roll back everything else.`,
		Args: cli.MaxArgs(1, "one: GENERATION"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				n, err := generation(cmd, args[0])
				if err != nil {
					return err
				}
				c.req.Generation = &n
			}
			return a.run(cmd, &c)
		},
	}
	c.flags(cmd)
	cmd.Flags().BoolVar(&c.req.KeepFiles, "keep-files", false, "leave policies from policyDir unchanged")
	return cmd
}

func (a *app) policyConfirm() *cobra.Command {
	return &cobra.Command{
		Use:   "confirm [GENERATION]",
		Short: "Confirm a change that was applied with --confirm-within",
		Args:  cli.MaxArgs(1, "one: GENERATION"),
		RunE: func(cmd *cobra.Command, args []string) error {
			var n uint64
			if len(args) == 1 {
				var err error
				if n, err = generation(cmd, args[0]); err != nil {
					return err
				}
			}
			return a.confirmGeneration(cmd, n)
		},
	}
}
