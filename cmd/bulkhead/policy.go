package main

import (
	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/policycmd"
)

func (a *app) policy() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "policy",
		Short: "Generate, lint, test, preview, apply and show policies",
		Args:  cli.NoArgs,
		RunE:  func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cli.Group(cmd, "Manage active policies:", a.policyGenerate(), policycmd.Simulate(a.Env), a.policyApply(), a.policyConfirm(), a.policyRollback(),
		a.policyHistory(), a.policyGet(), a.policyDelete(), a.policyShadow(), a.policyPromote())
	policycmd.AddFileCommands(cmd, a.Env)
	return cmd
}
