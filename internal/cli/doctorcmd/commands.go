// Package doctorcmd implements the commands that diagnose an installation: doctor and support-bundle.
package doctorcmd

import (
	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

// app builds the commands, one method for each.
type app struct{ *cli.Env }

// Doctor returns the command "doctor".
func Doctor(env *cli.Env) *cobra.Command { return (&app{env}).doctor() }

// ProbeAgent returns the command "probe-agent".
func ProbeAgent(env *cli.Env) *cobra.Command { return (&app{env}).probeAgent() }

// SupportBundle returns the command "support-bundle".
func SupportBundle(env *cli.Env) *cobra.Command { return (&app{env}).supportBundle() }
