package changecmd

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

// switchWait is how long a change of the emergency switch waits for other nodes.
const switchWait = 8 * time.Second

// emergencySwitch sets mode learn for all services without a preview, and fails unless every node has applied it.
func (a *app) emergencySwitch(cmd *cobra.Command) error {
	r, err := a.Client().Apply(cmd.Context(), api.ApplyRequest{Mode: "learn", Services: []string{"*"}, Wait: switchWait.String()})
	if err != nil {
		return err
	}
	mode := api.ServiceMode{Service: "*", Mode: "learn", Workloads: r.Workloads, Warnings: r.Warnings, Nodes: r.Nodes}
	for _, n := range mode.Nodes {
		if n.InForce {
			mode.Workloads += n.Workloads
		}
	}
	err = a.Print(mode, func() {
		a.printMode(mode)
		fmt.Fprintf(a.Out, "the emergency switch overrides all declared modes until you run: %s\n", cli.LiftCommand)
		a.PrintActive(r)
	})
	if err != nil {
		return err
	}
	if missed := cli.Laggards(r.Nodes); len(missed) > 0 {
		return cli.Refused("the emergency switch did not reach %s, where traffic may still be blocked; run this command there",
			cli.NodeNames(missed))
	}
	return a.reportFailedWorkloads(cmd.Context())
}

// liftSwitch turns the emergency switch off.
func (a *app) liftSwitch(cmd *cobra.Command, f modeFlags) error {
	c := Change{Request: api.ApplyRequest{Do: api.DoLift}, DryRun: f.dryRun, Yes: f.yes, within: f.within, wait: switchWait}
	if err := a.run(cmd, &c); err != nil || f.dryRun {
		return err
	}
	a.printWaived(cmd.Context())
	return nil
}

// printWaived prints a hint if the emergency switch let connections pass that policy denies. It ignores errors, because
// the switch has already been lifted and the command has succeeded.
func (a *app) printWaived(ctx context.Context) {
	review, err := a.Client().Review(ctx)
	passed := slices.DeleteFunc(slices.Concat(review.Held, review.Denied), func(e api.HeldEdge) bool {
		return e.Waiver != string(flow.BySwitch) || e.Decided != nil
	})
	if err == nil && len(passed) > 0 {
		connections := cli.Plural(len(passed), "connection that policy denies", "connections that policy denies")
		fmt.Fprintf(a.Err, "%s passed under the switch; see: %s\n", connections, a.Suggest("bulkhead review"))
	}
}
