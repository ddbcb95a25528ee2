// Package upgradecheck implements the command "upgrade-check". It queries daemons before v0.5.0, in which the workloads
// of a node shared their resolvers and gateways and decided whether its pod range belonged to the world. It finds the
// recorded connections that passed only because of that.
package upgradecheck

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

// report is the result of the command.
type report struct {
	Findings []finding `json:"findings"`
	Checked  []string  `json:"checked"` // the nodes before v0.5.0
	// GatewaysUnchecked are the checked nodes whose addresses are not known here.
	GatewaysUnchecked []string          `json:"gatewaysUnchecked,omitempty"`
	Missing           []api.MissingNode `json:"missing,omitempty"`
}

// Command returns the command "upgrade-check".
func Command(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "upgrade-check",
		Short: "Show the recorded connections that an upgrade to v0.5.0 would deny",
		Long: `List the recorded connections that an upgrade to v0.5.0 would deny, whatever the modes are. Run it while the
daemons still have the earlier version. It finds connections that pass only because an address is the resolver or
the gateway of another workload, or because an unused podCIDR counts as outside. Resolvers are checked on all nodes,
gateways only on the node where it runs, and podCIDRs only through the Kubernetes API.

Recent flows have exact addresses. Older connections are recorded only as "dns" or "node", so they are listed as
possible if only some of those addresses are affected. Ignore addresses that are in nodeSources, and podCIDRs if
podBlocks is set.

Exit codes: 0 no connection is affected, 1 some are or may be, or a node did not answer.`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			r, err := run(cmd.Context(), env)
			if err != nil {
				return err
			}
			coverage := api.Coverage{Missing: r.Missing}
			env.WarnMissing(coverage)
			env.Sanitize(&r)
			if err := env.Print(r, func() { r.print(env) }); err != nil {
				return err
			}
			return cli.ExitIf(len(r.Findings)+len(coverage.Gaps()) > 0, cli.ExitError)
		},
	}
}

func run(ctx context.Context, env *cli.Env) (report, error) {
	all, err := readRecords(ctx, env)
	if err != nil {
		return report{}, err
	}
	out := report{Findings: []finding{}, Checked: all.outdatedNodes(), Missing: all.status.Missing}
	for _, name := range out.Checked {
		n, err := all.readNode(ctx, env.Client(), name)
		if err != nil {
			return report{}, err
		}
		if name != all.status.Node || env.Kube != nil || env.Lab != "" {
			out.GatewaysUnchecked = append(out.GatewaysUnchecked, name)
		} else if err := n.findGateways(ctx, env.Client()); err != nil {
			return report{}, err
		}
		out.Findings = append(out.Findings, n.check(all)...)
	}
	return out, nil
}

func (r report) print(env *cli.Env) {
	switch {
	case len(r.Checked) == 0:
		fmt.Fprintln(env.Out, "the nodes already run v0.5.0 or later")
	case len(r.Findings) == 0:
		fmt.Fprintf(env.Out, "no recorded connection is affected on %s\n", cli.NodeNames(r.Checked))
	default:
		var rows [][]string
		for _, f := range r.Findings {
			denied := "possibly"
			if f.Certain {
				denied = "yes"
			}
			rows = append(rows, []string{f.Client, f.Server, fmt.Sprintf("%s/%d", f.Protocol, f.Port), f.Node, denied, f.Cause})
		}
		env.Table("CLIENT SERVER PORT NODE DENIED CAUSE", rows)
		env.Stdout().Prose("to keep a connection, allow its address with an ipBlock, or configure resolvers, nodeSources or podBlocks")
	}
	if len(r.GatewaysUnchecked) > 0 {
		fmt.Fprintf(env.Out, "gateways were not checked on %s; "+
			"if containers there use a router as their gateway, as with macvlan, run this command there\n",
			cli.NodeNames(r.GatewaysUnchecked))
	}
}
