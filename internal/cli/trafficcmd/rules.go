package trafficcmd

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

func (a *app) rules() *cobra.Command {
	var guard bool
	cmd := &cobra.Command{
		Use:   "rules WORKLOAD",
		Short: "Print a workload's nftables rules, annotated with peer names",
		Long: `Print a workload's nftables rules in the syntax of "nft list", annotated with peer names.

The output is for reading. "nft -f" cannot load it, because some rules look up raw header fields in sets of another type.`,
		Args:              cli.ArgCount("WORKLOAD", 1),
		ValidArgsFunction: a.OneOf(a.WorkloadNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			name := args[0]
			if strings.Contains(name, "/") { // a bare word is an ID
				name = a.Qualified(name)
			}
			text, err := a.Client().Rules(a.Scope(cmd.Context(), nil), name, guard)
			if err != nil {
				return err
			}
			return a.Print(map[string]string{"workload": args[0], "rules": text}, func() { fmt.Fprint(a.Out, text) })
		},
	}
	cmd.Flags().BoolVar(&guard, "guard", false, "include the guard rules on the host side of the veth pair")
	return a.NodeFlag(cmd)
}
