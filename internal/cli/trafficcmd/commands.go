// Package trafficcmd implements the commands that inspect and review workloads, traffic and rules.
package trafficcmd

import (
	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

// app builds the commands, one method for each.
type app struct{ *cli.Env }

// Explain returns the command "explain".
func Explain(env *cli.Env) *cobra.Command { return (&app{env}).explain() }

// Flows returns the command "flows".
func Flows(env *cli.Env) *cobra.Command { return (&app{env}).flows() }

// Graph returns the command "graph".
func Graph(env *cli.Env) *cobra.Command { return (&app{env}).graph() }

// Learn returns the command "learn".
func Learn(env *cli.Env) *cobra.Command { return (&app{env}).learn() }

// Names returns the command "names".
func Names(env *cli.Env) *cobra.Command { return (&app{env}).names() }

// Review returns the command "review".
func Review(env *cli.Env) *cobra.Command { return (&app{env}).review() }

// Rules returns the command "rules".
func Rules(env *cli.Env) *cobra.Command { return (&app{env}).rules() }

// Top returns the command "top".
func Top(env *cli.Env) *cobra.Command { return (&app{env}).top() }

// Trace returns the command "trace".
func Trace(env *cli.Env) *cobra.Command { return (&app{env}).trace() }

// Workloads returns the command "workloads".
func Workloads(env *cli.Env) *cobra.Command { return (&app{env}).workloads() }
