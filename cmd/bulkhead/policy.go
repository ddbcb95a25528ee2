package main

import (
	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/changecmd"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/policycmd"
)

func (a *app) policy() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "policy",
		Short: "Generate, lint, test, preview, apply and show policies",
		Args:  cli.NoArgs,
		RunE:  func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cli.Group(cmd, "Manage active policies:",
		changecmd.PolicyGenerate(a.Env),
		policycmd.Simulate(a.Env),
		changecmd.PolicyApply(a.Env),
		changecmd.PolicyConfirm(a.Env),
		changecmd.PolicyRollback(a.Env),
		changecmd.PolicyHistory(a.Env),
		changecmd.PolicyGet(a.Env),
		changecmd.PolicyDelete(a.Env),
		changecmd.PolicyShadow(a.Env),
		changecmd.PolicyPromote(a.Env),
		changecmd.PolicyHandover(a.Env),
	)
	policycmd.AddFileCommands(cmd, a.Env)
	return cmd
}
