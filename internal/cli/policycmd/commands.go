// Package policycmd implements the "bulkhead policy" subcommands that check, compare and sign policy files.
package policycmd

import (
	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

// app builds the commands, one method for each.
type app struct{ *cli.Env }

// AddFileCommands adds the commands that check and sign policy files to cmd.
func AddFileCommands(cmd *cobra.Command, env *cli.Env) {
	a := &app{env}
	cli.Group(cmd, "Check files, without a daemon:",
		a.policyLint(), a.policyTest(), a.policyDiff(), a.policyExplain(),
		a.policyVerdicts(), a.policyEngines(), a.policyConvert(), a.policySchema())
	cli.Group(cmd, "Sign:", a.policyKeygen(), a.policySign(), a.policyVerify())
}

// Simulate returns the command "policy simulate".
func Simulate(env *cli.Env) *cobra.Command { return (&app{env}).policySimulate() }
