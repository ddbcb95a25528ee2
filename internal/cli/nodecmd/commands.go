// Package nodecmd implements the commands that concern a daemon itself: status, ui, adopt, audit and version.
package nodecmd

import (
	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

// app builds the commands, one method for each.
type app struct{ *cli.Env }

// Adopt returns the command "adopt".
func Adopt(env *cli.Env) *cobra.Command { return (&app{env}).adopt() }

// Audit returns the command "audit".
func Audit(env *cli.Env) *cobra.Command { return (&app{env}).audit() }

// DialStdio returns the command "dial-stdio".
func DialStdio(env *cli.Env) *cobra.Command { return (&app{env}).dialStdio() }

// Status returns the command "status".
func Status(env *cli.Env) *cobra.Command { return (&app{env}).status() }

// UI returns the command "ui".
func UI(env *cli.Env) *cobra.Command { return (&app{env}).ui() }

// Version returns the command "version".
func Version(env *cli.Env) *cobra.Command { return (&app{env}).version() }
