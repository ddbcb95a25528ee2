package policycmd

import (
	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/schema"
)

func (a *app) policySchema() *cobra.Command {
	return &cobra.Command{
		Use:   "schema [KIND]",
		Short: "Print the JSON Schema of Policy, GlobalPolicy or AddressGroup",
		Long: `Print the JSON Schema (draft-07) of a native kind (default: Policy). An editor with yaml-language-server
provides completion and validation for files that start with this line:

  # yaml-language-server: $schema=./` + schema.Name,
		Example:   "  bulkhead policy schema > " + schema.Name,
		Args:      cobra.ArbitraryArgs,
		ValidArgs: []string{policy.KindPolicy, policy.KindGlobalPolicy, policy.KindAddressGroup},
		RunE: func(cmd *cobra.Command, args []string) error {
			data := schema.Policy()
			if len(args) > 0 {
				data = schema.Of(args[0])
			}
			if data == nil || len(args) > 1 {
				return cli.Usage(cmd, "policy schema: want one of Policy, GlobalPolicy or AddressGroup")
			}
			_, err := a.Out.Write(data)
			return err
		},
	}
}
