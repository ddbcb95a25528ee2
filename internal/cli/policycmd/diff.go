package policycmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/offline"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/syncorder"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/reach"
	"github.com/bulkhead-firewall/bulkhead/policy/suite"
)

func (a *app) policyDiff() *cobra.Command {
	var paths []string
	var req api.ApplyRequest
	cmd := &cobra.Command{
		Use:   "diff [FROM TO] -f FILE",
		Short: "Show how a policy change affects connectivity",
		Long: `Show how a policy change affects connectivity.

FROM and TO are policy files, directories or comma-separated lists of them. They are compared without a
daemon, for all ports and addresses, over the inventory given with -f (see "bulkhead policy verdicts").
Policies given with -f apply to both sides. The result covers services, nodes, outside addresses and the CIDR blocks
in the policies. Use /dev/null as FROM to see everything that the policies deny. Exits with 1 if they differ.

Without FROM and TO, the daemon previews the effect of the files on the recorded connections.`,
		Example: "  bulkhead policy diff main/policies/ policies/ -f cluster.yaml\n  bulkhead policy diff -f policies/",
		Args:    cli.ArgCount("FROM and TO, or none", 0, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 2 {
				if req.Prune || req.Mode != "" {
					return cli.Usage(cmd, "--prune and --mode cannot be combined with FROM and TO")
				}
				return a.diffReach(args[0], args[1], paths)
			}
			if err := cli.NeedFiles(cmd, paths); err != nil {
				return err
			}
			files, err := a.readProposed(paths)
			if err != nil {
				return err
			}
			req.Files = files
			p, err := a.Client().Preview(cmd.Context(), req)
			if err != nil {
				return err
			}
			p.Warnings = append(p.Warnings, impact.AlsoWarning(impact.Unintended(req, p), a.Show)...)
			for _, g := range a.liveGaps(cmd.Context(), files, req.Prune) {
				p.Warnings = append(p.Warnings, g.Policy+": "+g.Reason)
			}
			return cli.Render(a.Env, p, cli.PrintPreview)
		},
	}
	a.FilesFlag(cmd, &paths)
	cmd.Flags().BoolVar(&req.Prune, "prune", false, "also preview removing applied policies that are not in the files")
	cli.ModeFlag(cmd, &req.Mode)
	return cmd
}

// reachDiff is the output of `policy diff FROM TO`.
type reachDiff struct {
	Changes []reachChange `json:"changes"`
	Cut     bool          `json:"cut,omitempty"` // the list is truncated

	Gaps []syncorder.Gap `json:"gaps,omitempty"` // between the writes of a deployment tool
}

type reachChange struct {
	Client  string   `json:"client"`
	Server  string   `json:"server"`
	Verdict string   `json:"verdict"` // newly allow or deny
	What    string   `json:"what"`    // protocols and ports
	Family  string   `json:"family,omitempty"`
	Rule    string   `json:"rule,omitempty"` // the deciding rule; empty for the default verdict
	Reason  string   `json:"reason"`
	Side    string   `json:"side"`  // the end that makes the difference: egress or ingress
	Pairs   int      `json:"pairs"` // of workloads
	Of      int      `json:"of"`
	Example []string `json:"example,omitempty"` // client, server and port of one connection
}

// diffReach compares the connectivity under the policies of from and to. The files at paths apply to both.
func (a *app) diffReach(from, to string, paths []string) error {
	before, after, err := a.readSides(from, to, paths)
	if err != nil {
		return cli.BadInput(err)
	}
	a.reportIgnored(after)
	a.warnDefaultNamespace(after)
	if len(after.Cluster.View().Workloads) == 0 {
		return cli.BadInput(fmt.Errorf("policy diff: %s contains no workloads; pass an inventory with -f", to))
	}
	out, err := compareReach(before, after)
	if err != nil {
		return cli.BadInput(err)
	}
	if a.isKubernetes(after) {
		out.Gaps = syncorder.Gaps(after.Cluster.View(), before.Set, after.Set)
	}
	a.Sanitize(&out)
	if err := a.Print(out, func() { a.printReach(out) }); err != nil {
		return err
	}
	if n := max(before.Foreign(), after.Foreign()); n > 0 {
		return fmt.Errorf("policy diff: incomplete: skipped %s of other engines; run bulkhead policy convert first",
			cli.Plural(n, "object", "objects"))
	}
	return cli.ExitIf(len(out.Changes) > 0, cli.ExitError)
}

// readSides parses the files of FROM and of TO, each together with those at paths. It reads all before it parses any, so
// that it refuses large input quickly.
func (a *app) readSides(from, to string, paths []string) (before, after *offline.Input, err error) {
	common, err := a.ReadFiles(paths)
	if err != nil {
		return nil, nil, err
	}
	a.StdinArgs = "- " + to
	fromFiles, err := a.ReadFiles(cli.SplitPaths(from))
	if err != nil {
		return nil, nil, err
	}
	a.StdinArgs = from + " -"
	toFiles, err := a.ReadFiles(cli.SplitPaths(to))
	if err != nil {
		return nil, nil, err
	}

	return offline.ParseSides(common, fromFiles, toFiles)
}

// compareReach evaluates both sets of policies on the new workloads, but gives the old policies the labels that the
// workloads had before.
func compareReach(before, after *offline.Input) (reachDiff, error) {
	oldCluster := after.Cluster
	if inv, differs := after.Inventory.As(before.Inventory); differs {
		view, err := inv.View()
		if err != nil {
			return reachDiff{}, err
		}
		oldCluster = suite.NewCluster(view)
	}
	oldSet := before.Current()
	newSet := after.Current()
	evaluate := func(set *policy.Set, q policy.Connection) policy.Decision {
		if set == oldSet {
			return oldCluster.Evaluate(set, q)
		}
		return after.Cluster.Evaluate(set, q)
	}
	d := reach.DiffViews(oldCluster.View(), after.Cluster.View(), oldSet, newSet, evaluate)
	out := reachDiff{Changes: []reachChange{}, Cut: d.Cut}
	for _, c := range d.Changes {
		out.Changes = append(out.Changes, newReachChange(&c))
	}
	return out, nil
}

func newReachChange(c *reach.Change) reachChange {
	out := reachChange{
		Client:  c.Client,
		Server:  c.Server,
		Verdict: "deny",
		What:    c.What,
		Family:  c.Family,
		Rule:    c.Rule,
		Reason:  c.Reason,
		Side:    c.Side.String(),
		Pairs:   c.Pairs,
		Of:      c.Of,
	}
	if c.Allowed {
		out.Verdict = "allow"
	}
	if e := c.Example; e.Client.Addr.IsValid() {
		out.Example = []string{endText(e.Client), endText(e.Server), cli.PortOf(e.Protocol.String(), e.Port)}
	}
	return out
}

func endText(p identity.Peer) string {
	if p.Workload != nil {
		return p.Workload.Namespace + "/" + p.Workload.Name
	}
	return p.Addr.String()
}
