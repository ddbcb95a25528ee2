// Package changecmd implements the commands that show and change the active policies and modes. [Change] has the
// steps that they share: preview, prompt, apply and confirm.
package changecmd

import (
	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

// app builds the commands, one method for each.
type app struct{ *cli.Env }

// ClusterMerge returns the command "cluster merge".
func ClusterMerge(env *cli.Env) *cobra.Command { return (&app{env}).clusterMerge() }

// Export returns the command "export".
func Export(env *cli.Env) *cobra.Command { return (&app{env}).export() }

// Mode returns the command "mode".
func Mode(env *cli.Env) *cobra.Command { return (&app{env}).mode() }

// PolicyApply returns the command "policy apply".
func PolicyApply(env *cli.Env) *cobra.Command { return (&app{env}).policyApply() }

// PolicyConfirm returns the command "policy confirm".
func PolicyConfirm(env *cli.Env) *cobra.Command { return (&app{env}).policyConfirm() }

// PolicyDelete returns the command "policy delete".
func PolicyDelete(env *cli.Env) *cobra.Command { return (&app{env}).policyDelete() }

// PolicyGenerate returns the command "policy generate".
func PolicyGenerate(env *cli.Env) *cobra.Command { return (&app{env}).policyGenerate() }

// PolicyGet returns the command "policy get".
func PolicyGet(env *cli.Env) *cobra.Command { return (&app{env}).policyGet() }

// PolicyHandover returns the command "policy handover".
func PolicyHandover(env *cli.Env) *cobra.Command { return (&app{env}).policyHandover() }

// PolicyHistory returns the command "policy history".
func PolicyHistory(env *cli.Env) *cobra.Command { return (&app{env}).policyHistory() }

// PolicyPromote returns the command "policy promote".
func PolicyPromote(env *cli.Env) *cobra.Command { return (&app{env}).policyPromote() }

// PolicyRollback returns the command "policy rollback".
func PolicyRollback(env *cli.Env) *cobra.Command { return (&app{env}).policyRollback() }

// PolicyShadow returns the command "policy shadow".
func PolicyShadow(env *cli.Env) *cobra.Command { return (&app{env}).policyShadow() }

// Undo returns the command "undo".
func Undo(env *cli.Env) *cobra.Command { return (&app{env}).undo() }
