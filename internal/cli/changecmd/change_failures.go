package changecmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// activeWithin is how long "allow", "deny" and "undo" wait for the nodes.
const activeWithin = 10 * time.Second

// awaitServices waits until the nodes of the services that a change affects have confirmed their rules.
func (a *app) awaitServices(ctx context.Context, affected func(api.ServiceMode) bool) error {
	const poll = 100 * time.Millisecond
	for deadline := time.Now().Add(activeWithin); ; {
		modes, err := a.RawClient().Modes(ctx)
		i := slices.IndexFunc(modes, func(m api.ServiceMode) bool {
			return m.Protection.Status == api.ProtectionUnconfirmed && affected(m)
		})
		switch {
		case err != nil || i < 0:
			return err
		case time.Now().After(deadline):
			return cli.Refused("the change is stored, but not confirmed for %s: %s", modes[i].Service, modes[i].Protection.Reason)
		case !cli.Sleep(ctx, poll):
			return ctx.Err()
		}
	}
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
	example := cli.WorkloadName(failed[0]) + ": " + failed[0].Error
	text := fmt.Sprintf("the change is stored but not active in %s; %s; see bulkhead doctor",
		cli.Plural(len(failed), "workload", "workloads"), quote.Text(example))
	if len(failed) == status.Workloads {
		return errors.New(text)
	}
	a.warn([]string{text})
	return nil
}
