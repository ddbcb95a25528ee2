package changecmd

import (
	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

func (a *app) clusterMerge() *cobra.Command {
	c := Change{Request: api.ApplyRequest{Do: api.DoMerge}, removals: true}
	cmd := &cobra.Command{
		Use:   "merge",
		Short: "Activate the cluster's policies and modes for this host's services",
		Long: `Activate the cluster's policies and modes for the services that this host had before the hosts joined.
Until then this host keeps its own versions, and status lists each one that differs.

The command shows the learned connections that would break, and asks first. To keep them working, run
"bulkhead allow" for them on a host that has the cluster's version, and then merge.`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.run(cmd, &c) },
	}
	cmd.Flags().BoolVar(&c.DryRun, "dry-run", false, "preview the change without applying it")
	cmd.Flags().BoolVar(&c.Yes, "yes", false, "do not prompt for confirmation")
	return cmd
}
