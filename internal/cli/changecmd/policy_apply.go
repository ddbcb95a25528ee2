package changecmd

import (
	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

func (a *app) policyApply() *cobra.Command {
	var paths []string
	c := Change{removals: true}
	cmd := &cobra.Command{
		Use:   "apply -f FILE",
		Short: "Apply policies atomically",
		Long: `Apply policies atomically: if one is invalid, none is applied.

The command asks for confirmation if the change would block recorded connections, leave an enforced
service unrestricted, end its enforcement, allow a call that you have denied, or remove policies.

With --confirm-within, the change is applied immediately and rolled back unless you confirm it in time, at
the prompt or with "bulkhead policy confirm". This protects you from a change that locks you out.

With --shadow, the policies are evaluated alongside the active ones but block nothing. Use
"bulkhead policy shadow" to see the results.

As "kubectl bulkhead", the command writes Kubernetes objects with your credentials. A shadow is named NAME.shadow,
--prune only removes policies of the kinds and namespaces in the files, and an object that Argo CD, Flux or Helm
manages is not changed: the command prints a patch to commit and exits with 3.`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := cli.CheckMode(cmd, c.Request.Mode); err != nil {
				return err
			}
			if c.Request.Shadow && c.Request.Mode != "" {
				return cli.Usage(cmd, "--shadow cannot be combined with --mode")
			}
			var err error
			if c.Request.Files, err = a.ReadPolicies(paths); err != nil {
				return err
			}
			return a.run(cmd, &c)
		},
	}
	a.RequiredFilesFlag(cmd, &paths)
	cli.ModeFlag(cmd, &c.Request.Mode)
	c.Flags(cmd)
	cmd.Flags().BoolVar(&c.Request.Prune, "prune", false, "remove previously applied policies that are not in the files")
	cmd.Flags().BoolVar(&c.Request.Shadow, "shadow", false, "apply as shadow policies, which are evaluated but not enforced")
	return cmd
}
