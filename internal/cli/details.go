package cli

import "github.com/spf13/cobra"

// Everyday makes cmd begin with its result, and print the rest only with --details; see [View.Detail]. details says what
// that flag adds. Other commands print all lines.
func (env *Env) Everyday(cmd *cobra.Command, details string) *cobra.Command {
	wantsDetails := cmd.Flags().Bool("details", false, details)
	cmd.PreRun = func(cmd *cobra.Command, _ []string) {
		dryRun, _ := cmd.Flags().GetBool("dry-run") // its result is the whole preview
		env.brief = !*wantsDetails && !dryRun && env.Output != "wide"
	}
	return cmd
}
