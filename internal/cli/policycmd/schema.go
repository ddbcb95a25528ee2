package policycmd

import (
	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/policy/schema"
)

func (a *app) policySchema() *cobra.Command {
	return &cobra.Command{
		Use:   "schema",
		Short: "Print the JSON Schema of the native Policy kind",
		Long: `Print the JSON Schema (draft-07) of bulkhead.dev/v1alpha1 Policy. An editor with yaml-language-server
provides completion and validation for files that start with this line:

  # yaml-language-server: $schema=./` + schema.Name,
		Example: "  bulkhead policy schema > " + schema.Name,
		Args:    cli.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			_, err := a.Out.Write(schema.Policy())
			return err
		},
	}
}
