// Package clustercmd implements "bulkhead cluster" and its subcommands.
package clustercmd

import (
	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

// app builds the commands, one method for each.
type app struct{ *cli.Env }

// Cluster returns the command "cluster".
func Cluster(env *cli.Env) *cobra.Command { return (&app{env}).cluster() }
