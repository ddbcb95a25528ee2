// Package alertcmd implements "bulkhead alerts" with its subcommands, and "bulkhead quarantine".
package alertcmd

import (
	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

// app builds the commands, one method for each.
type app struct{ *cli.Env }

// Alerts returns the command "alerts".
func Alerts(env *cli.Env) *cobra.Command { return (&app{env}).alerts() }

// Quarantine returns the command "quarantine".
func Quarantine(env *cli.Env) *cobra.Command { return (&app{env}).quarantine() }
