package changecmd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

const (
	// switchWait is how long a change of the emergency switch waits for other nodes.
	switchWait = 8 * time.Second
	// holderSwitchWait replaces it in Kubernetes, where the holder's pod is another way to a node.
	holderSwitchWait = 3 * time.Second
)

// emergencySwitch sets mode learn for all services without a preview, and fails unless every node has applied it.
func (a *app) emergencySwitch(cmd *cobra.Command) error {
	ctx := cmd.Context()
	request := api.ApplyRequest{Mode: "learn", Services: []string{"*"}, Wait: switchWait.String()}
	if a.Kube != nil {
		request.Wait = holderSwitchWait.String()
	}
	r, err := a.applyUnlessFrozen(ctx, request)
	answered := err == nil

	var direct []directResult
	if missed := cli.Laggards(r.Nodes); a.Kube != nil && len(missed) > 0 {
		direct, _ = a.switchInHolders(ctx, missed) // after an error, they are reported as missed
	} else if a.isDown(ctx, err) {
		direct, err = a.switchDirectly(ctx, err)
	}
	if err != nil {
		return err
	}

	mode := modeAfterSwitch(r, direct)
	err = cli.Render(a.Env, Switched{mode, answered, []advice.Advice{a.liftAdvice()}}, PrintSwitched)
	if err == nil {
		err = a.checkSwitched(mode.Nodes, direct, answered)
	}
	if err == nil {
		err = checkStarted(direct)
	}
	if err != nil || !answered {
		return err
	}
	return a.reportFailedWorkloads(ctx)
}

// modeAfterSwitch combines the result of a daemon, which may be zero, with those of the nodes that were switched directly.
func modeAfterSwitch(r api.ApplyResult, direct []directResult) api.ServiceMode {
	mode := api.ServiceMode{Service: "*", Mode: "learn", Workloads: r.Workloads, Warnings: r.Warnings, Nodes: r.Nodes}
	for _, d := range direct {
		row := api.NodeForce{Node: d.Node, InForce: d.err == nil, Workloads: d.Workloads, Of: d.Workloads}
		if d.err != nil {
			row.Error = quote.Text(d.err.Error())
		} else if !d.ByDaemon && !d.Unused {
			mode.Warnings = append(mode.Warnings, fmt.Sprintf("the daemon of %s does not answer, so all rules there were removed; "+
				"containers start without rules, and the daemon keeps the switch when it returns", d.Node))
		}
		if d.Kept > 0 {
			mode.Warnings = append(mode.Warnings, fmt.Sprintf("as an exception, %s keeps the rules of %s; only the daemon can lift a quarantine",
				d.Node, count.Of(d.Kept, "quarantined workload", "quarantined workloads")))
		}
		mode.Nodes = append(slices.DeleteFunc(mode.Nodes, func(n api.NodeForce) bool { return n.Node == d.Node }), row)
	}
	for _, n := range mode.Nodes {
		if n.InForce {
			mode.Workloads += n.Workloads
		}
	}
	return mode
}

// checkSwitched returns an error unless the switch has reached every node.
func (a *app) checkSwitched(nodes []api.NodeForce, direct []directResult, answered bool) error {
	const missedText = "the emergency switch did not reach %s, where traffic may still be blocked; %s"
	missed := cli.Laggards(nodes)
	switch {
	case a.Kube == nil && !answered && direct[0].Clustered:
		return cli.Refused(missedText, "the other hosts", "run this command on one of them too")
	case len(missed) == 0:
		return nil
	case a.Kube == nil:
		return cli.Refused(missedText, cli.NodeNames(missed), "run this command there as root, with or without a daemon")
	}

	remedy := "log in there and run: crictl exec $(crictl ps -q --name cleanup | head -1) bulkheadd switch"
	if i := slices.IndexFunc(nodes, func(n api.NodeForce) bool { return !n.InForce }); !answered {
		remedy = nodes[i].Error + "; " + remedy
	}
	return cli.Refused(missedText, cli.NodeNames(missed), remedy)
}

// checkStarted returns an error if refused containers still do not run.
func checkStarted(direct []directResult) error {
	for _, d := range direct {
		if len(d.NotStarted) > 0 {
			return cli.Refused("the emergency switch is on, but these containers did not start: %s; see: %s",
				quote.Text(strings.Join(d.NotStarted, ", ")), advice.Inspecting("docker ps -a"))
		}
	}
	return nil
}

// liftSwitch turns the emergency switch off.
func (a *app) liftSwitch(cmd *cobra.Command, f modeFlags) error {
	ctx := cmd.Context()
	if down := a.probe(ctx, switchWait); down != nil {
		if f.dryRun || f.within != 0 {
			return down
		}
		return a.liftWithoutDaemon(ctx, down, f.yes)
	}

	c := Change{Request: api.ApplyRequest{Do: api.DoLift}, DryRun: f.dryRun, Yes: f.yes, within: f.within, wait: switchWait}
	err := a.run(cmd, &c)
	if err != nil && a.Kube != nil && !f.dryRun {
		a.liftOnMissingNodes(ctx)
	}
	return err
}

// liftWithoutDaemon leaves the lift to the next daemon. It cannot restore the rules, so it never succeeds.
func (a *app) liftWithoutDaemon(ctx context.Context, cause error, yes bool) error {
	if !yes {
		if err := a.Confirm(fmt.Sprintf("%v, so there is no preview, and new containers will wait for the daemon again", cause)); err != nil {
			return err
		}
	}
	results, err := a.switchDirectly(ctx, cause, "--lift")
	if err != nil {
		return err
	}
	a.warnOfDirectLifts(results)
	if slices.ContainsFunc(results, func(r directResult) bool { return r.err != nil || !r.ByDaemon || a.Kube == nil }) {
		return cli.Refused("policy is not enforced where no daemon runs; it is when the daemon returns")
	}
	return nil
}

// liftOnMissingNodes ends the switch on the nodes that a lift has not reached, so that no more pods start open there.
func (a *app) liftOnMissingNodes(ctx context.Context) {
	s, err := a.NodesStatus(ctx)
	if err != nil || s.Emergency != nil || len(s.Missing) == 0 { // with the switch on, the lift was declined
		return
	}
	results, _ := a.switchInHolders(ctx, cli.Names(s.Missing, func(m api.MissingNode) string { return m.Node }), "--lift")
	a.warnOfDirectLifts(results) // the caller's error names all of these nodes
}

func (a *app) warnOfDirectLifts(results []directResult) {
	for _, r := range results {
		switch {
		case r.err != nil:
			a.Warn("the switch stays on for %s: %s", r.Node, quote.Text(r.err.Error()))
		case r.ByDaemon:
			a.Warn("the switch is lifted on %s too, by its own daemon", r.Node)
		case !r.Unused || r.Removal != nil:
			a.Warn("the switch is lifted on %s, but that node stays open until its daemon returns; new containers wait for the daemon again", r.Node)
		}
	}
}

// addWaived counts the connections that the emergency switch let pass although policy denies them. It ignores errors,
// because the switch has already been lifted.
func (a *app) addWaived(ctx context.Context, r *Applied) {
	if !r.Done { // a prompt must not be delayed, and a missing node would hold up the query
		return
	}
	review, _ := a.Client().Review(ctx)
	for _, e := range slices.Concat(review.Held, review.Denied) {
		if e.Waiver == string(flow.BySwitch) && e.Decided == nil {
			r.Waived++
		}
	}
	if r.Waived > 0 {
		inspect := advice.Advice{Command: a.Platform().Invoked(command.Review("").String()), Purpose: advice.Inspect}
		r.Advice = slices.Insert(r.Advice, 0, inspect)
	}
}

// liftAdvice returns the advice to turn the emergency switch off.
func (a *app) liftAdvice() advice.Advice {
	return advice.Advice{Command: a.Platform().Invoked(command.Lift().String()), Purpose: advice.Enforce}
}
