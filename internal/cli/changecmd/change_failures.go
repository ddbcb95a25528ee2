package changecmd

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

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
