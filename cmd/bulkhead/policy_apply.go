package main

import (
	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

func (a *app) policyApply() *cobra.Command {
	var paths []string
	c := change{removals: true}
	cmd := &cobra.Command{
		Use:   "apply -f FILE",
		Short: "Apply policies: all of them, or none",
		Long: `Apply policies: all of them, or none.

Where recorded connections would be denied, services that are enforced would be open, or policies would be
removed, it says so and asks first.

With --confirm-within it is applied at once, and rolled back after that time unless somebody confirms it,
here or with: bulkhead policy confirm. So a change that cuts you off is undone without you.

With --shadow nothing is denied: the policies are audited beside the active ones, and
bulkhead policy shadow shows what they would deny.`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := cli.NeedFiles(cmd, paths); err != nil {
				return err
			}
			if err := cli.CheckMode(cmd, c.req.Mode); err != nil {
				return err
			}
			if c.req.Shadow && c.req.Mode != "" {
				return cli.Usage(cmd, "--shadow changes no mode; leave --mode away")
			}
			var err error
			if c.req.Files, err = a.ReadPolicies(paths); err != nil {
				return err
			}
			return a.run(cmd, &c)
		},
	}
	a.FilesFlag(cmd, &paths)
	cli.ModeFlag(cmd, &c.req.Mode)
	c.flags(cmd)
	cmd.Flags().BoolVar(&c.req.Prune, "prune", false, "remove policies that were applied before and are not in the files")
	cmd.Flags().BoolVar(&c.req.Shadow, "shadow", false, "as shadows: audit only, deny nothing")
	return cmd
}
