package changecmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// awaitServices waits until the nodes of the services that a change affects have confirmed their rules.
func (a *app) awaitServices(ctx context.Context, affected func(api.ServiceMode) bool) error {
	var unconfirmed api.ServiceMode
	isActive, err := cli.AwaitActive(ctx, 100*time.Millisecond, func() (bool, error) {
		modes, err := a.RawClient().Modes(ctx)
		for _, m := range modes {
			if m.Protection.Status == api.ProtectionUnconfirmed && affected(m) {
				unconfirmed = m
				return false, err
			}
		}
		return true, err
	})
	if err != nil || isActive {
		return err
	}
	return cli.Refused("the change is stored, but not confirmed for %s: %s; to find the cause, run: %s",
		a.Platform().Name(unconfirmed.Service), unconfirmed.Protection.Reason, advice.Inspecting(command.Doctor("").String()))
}

// checkLowered returns an error if a service that was given a mode below enforce still blocks calls. On a host, the mode
// of a command overrides all others. In Kubernetes it is a label or an annotation, which does not.
func (a *app) checkLowered(ctx context.Context, mode string, isNamed func(service string) bool) error {
	if a.Kube == nil || mayEnforce(mode) {
		return nil
	}
	modes, _ := a.RawClient().Modes(ctx) // the change itself succeeded
	if a.Backend.IsTeam() {              // its rows are published later
		return nil
	}
	var blocking []string
	for _, m := range modes {
		if m.Mode == policy.Enforce.String() && m.Service != "*" && m.Life != string(directory.Gone) && isNamed(m.Service) {
			blocking = append(blocking, m.Service+" ("+origin(m)+")")
		}
	}
	if len(blocking) == 0 {
		return nil
	}
	const maxNamed = 5
	return cli.Refused("another setting still enforces %s; change that setting, or allow the blocked calls, which this lists: %s; "+
		"to end an outage now, turn on the emergency switch: %s",
		count.List(blocking, maxNamed), advice.Inspecting(command.Alerts().String()),
		advice.Advice{Command: command.AllModes(policy.Learn.String()).String(), Purpose: advice.Open})
}

// reportFailedWorkloads warns if a stored change could not be applied to some of the node's workloads, and returns an
// error if it could be applied to none.
func (a *app) reportFailedWorkloads(ctx context.Context) error {
	// A failing workload always causes a warning, and the status is much smaller than the list of workloads.
	status, err := a.Client().Status(ctx)
	if err != nil || len(status.Warnings) == 0 {
		return nil
	}
	workloads, _ := a.Client().Workloads(ctx) // the change itself succeeded
	failed := slices.DeleteFunc(workloads, func(w api.Workload) bool { return !w.Local || w.Error == "" || w.Applied.IsZero() })
	if len(failed) == 0 {
		return nil
	}
	words := a.Platform()
	workload := words.Choose("workload", "container")
	example := words.Name(cli.WorkloadName(failed[0])) + ": " + failed[0].Error
	text := fmt.Sprintf("the change is stored but not active in %s; %s; see bulkhead doctor",
		cli.Plural(len(failed), workload, workload+"s"), quote.Text(example))
	if len(failed) == status.Workloads {
		return errors.New(text)
	}
	a.warn([]string{text})
	return nil
}
