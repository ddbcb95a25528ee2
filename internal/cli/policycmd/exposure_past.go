package policycmd

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/history"
	"github.com/bulkhead-firewall/bulkhead/internal/model/past"
)

// pastExposure implements "exposure --since".
func (a *app) pastExposure(cmd *cobra.Command, f *exposureFlags, args []string) error {
	now := time.Now().Truncate(time.Millisecond)
	since, err := history.ParseTime(f.since, now)
	switch {
	case len(f.paths) > 0 || f.fail:
		return cli.Usage(cmd, "--since reads the history of the nodes; omit -f and --fail-on-excess")
	case err != nil:
		return cli.Usage(cmd, "--since %v", err)
	case !since.Before(now):
		return cli.Usage(cmd, "--since %q: want a time in the past", f.since)
	}
	selection, err := a.selectPast(cmd.Context(), args)
	if err != nil {
		return err
	}

	selection.Since, selection.Until = since.UTC(), now.UTC()
	x, err := past.ExposureOf(cmd.Context(), a.RawClient().Records, selection)
	switch {
	case api.HasCode(err, api.NotFound):
		return fmt.Errorf("the daemon keeps no history (%w); upgrade it to the version of this program", err)
	case err != nil:
		return err
	}
	a.Sanitize(&x.Missing)
	a.WarnMissing(api.Coverage{Missing: x.Missing})
	if len(x.Services) == 0 {
		return fmt.Errorf("no selected service was recorded since %s; list services with: bulkhead exposure -A", history.FormatTime(since))
	}

	r := pastResultOf(x)
	if len(args) > 0 {
		r.addClients()
	}
	if a.Kube == nil {
		status, _ := a.RawClient().Status(cmd.Context()) // without it, each change is printed without its node
		r.Node = status.Node
	}
	return cli.Render(a.Env, r, PrintPastExposure)
}

// selectPast selects the named service, or those of the namespace. They need not exist any more.
func (a *app) selectPast(ctx context.Context, args []string) (s past.Selection, err error) {
	if len(args) > 0 {
		if s.Service, err = a.SelectService(ctx, args[0]); err != nil {
			return s, err
		}
		if s.Known, err = a.SelectServices(ctx, args[0]); err != nil {
			return s, err
		}
		s.Includes = cli.ServiceFilter(s.Known).Matches
		return s, nil
	}

	if a.ProjectServices() == nil {
		s.Namespace = a.Namespace()
	}
	s.Includes = func(service string) bool { return a.InNamespace(service) }

	// A service must not be left out because its nodes have no daemon or do not answer.
	workloads, err := a.RawClient().Workloads(ctx)
	for _, w := range workloads {
		if !w.HostNetwork && w.Protection.Status != "" {
			s.Known = append(s.Known, w.Service)
		}
	}
	return s, err
}
