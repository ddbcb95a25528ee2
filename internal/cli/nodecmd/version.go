package nodecmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

func (a *app) version() *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the client version (for the daemon's, see \"bulkhead status\")",
		Args:  cli.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			b := cli.ReadBuild()
			return a.Print(b, func() { fmt.Fprintf(a.Out, "bulkhead %s\n", b) })
		},
	}
}
