package alertcmd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

type quarantineFlags struct {
	duration          time.Duration
	file              string
	lift, yes, dryRun bool
}

func (a *app) quarantine() *cobra.Command {
	var f quarantineFlags
	cmd := &cobra.Command{
		Use:   "quarantine [POD | SERVICE | ALERT]",
		Short: "Cut a workload off, or list the quarantines",
		Long: `Cut off a pod or container, a service with its future replicas, or the workloads of an alert, in every mode.
Their open connections end, they reach nothing, and only their node can still call them. Enforced peers refuse them too,
and a Service's calls go to its other replicas.

A quarantine lasts until --for or --lift ends it. That of an alert also ends when you acknowledge, allow or deny
the alert by its ID. The exit code is 3 if a node does not confirm the change. Without an argument, list the quarantines.`,
		Example: `  bulkhead quarantine shop/web --for 2h
  bulkhead quarantine shop/web --lift`,
		ValidArgsFunction: a.OneOf(a.ServiceNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			timed := cmd.Flags().Changed("for")
			switch {
			case len(args) > 1:
				return cli.Usage(cmd, "want one pod, service or alert, got %d", len(args))
			case f.file != "" && (len(args) > 0 || timed || f.lift):
				return cli.Usage(cmd, "a signed quarantine has its own name and end; omit the argument, --for and --lift")
			case f.file == "" && len(args) == 0 && (timed || f.lift || f.dryRun):
				return cli.Usage(cmd, "want a pod, a service or an alert")
			case timed && (f.lift || f.duration <= 0):
				return cli.Usage(cmd, "--for: want a positive duration, and no --lift")
			case f.file == "" && len(args) == 0:
				return a.listQuarantines(cmd.Context())
			}

			r, err := a.quarantineRequest(cmd.Context(), f, args)
			if err != nil {
				return err
			}
			return a.changeQuarantine(cmd.Context(), r, f)
		},
	}
	cmd.Flags().DurationVar(&f.duration, "for", 0, "end the quarantine after this duration (default: when it is lifted)")
	cmd.Flags().BoolVar(&f.lift, "lift", false, "end the quarantine; for a service, also those of its single workloads")
	cmd.Flags().StringVarP(&f.file, "file", "f", "", "apply the output of \"bulkhead policy sign --quarantine\"; - is stdin")
	cmd.Flags().BoolVar(&f.yes, "yes", false, "do not prompt for confirmation")
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "show the workloads and their clients without changing anything")
	return a.Refusable(cmd)
}

// quarantineRequest resolves the argument of the command, or reads its file.
func (a *app) quarantineRequest(ctx context.Context, f quarantineFlags, args []string) (api.QuarantineRequest, error) {
	if f.file != "" {
		text, err := a.ReadInput(f.file, cli.MaxKeyFile)
		return api.QuarantineRequest{Signed: string(text)}, err
	}
	name, r := args[0], api.QuarantineRequest{Lift: f.lift}
	if f.duration > 0 {
		r.For = f.duration.String()
	}

	if !strings.Contains(name, "/") { // otherwise it is no ID
		alerts, _ := a.fetchAlerts(ctx, "", 0) // the next request reports a failure
		hasID := func(al alert.Alert) bool { return al.ID == name || al.Details != nil && al.Details.ClientID == name }
		if slices.ContainsFunc(alerts, hasID) {
			r.Alert = name
			return r, nil
		}
	}

	m, err := a.FindServices(ctx, name)
	switch {
	case err != nil && f.lift:
		return a.liftOfGone(ctx, r, name, err)
	case err != nil:
		return r, err
	case !f.lift && slices.ContainsFunc(m.Services, func(e *directory.Entry) bool { return e.HostNetwork }):
		return r, fmt.Errorf("%s uses the host network, so no rules can cut it off; stop it instead", name)
	case m.By == directory.ByWorkload:
		_, pod, _ := strings.Cut(m.Name, "/")
		r.Workloads = []string{m.Services[0].Service.Namespace + "/" + pod}
	default:
		r.Services = directory.Names(m.Services)
	}
	return r, nil
}

// liftOfGone completes the lift for a name that only its quarantine still has, or returns unknown.
func (a *app) liftOfGone(ctx context.Context, r api.QuarantineRequest, name string, unknown error) (api.QuarantineRequest, error) {
	list, _ := a.RawClient().Quarantines(ctx) // unknown describes a failure too
	for _, q := range list.Quarantines {
		switch {
		case q.Alert == name:
			r.Alert = name
		case q.Service != "" && q.Service == a.Qualified(name):
			r.Services = []string{q.Service}
		case q.Name != a.Qualified(name):
			continue
		case q.Kind == api.QuarantineOfService:
			r.Services = []string{q.Name}
		default:
			r.Workloads = []string{q.Name}
		}
		return r, nil
	}
	return r, unknown
}

// changeQuarantine previews a request, asks for confirmation, and applies it.
func (a *app) changeQuarantine(ctx context.Context, r api.QuarantineRequest, f quarantineFlags) error {
	r.DryRun = true
	preview, err := a.Client().Quarantine(ctx, r)
	if api.HasCode(err, api.NotFound) && r.Alert == "" {
		return fmt.Errorf("the daemon cannot quarantine by name (%w); upgrade it to the version of this program", err)
	} else if err != nil {
		return err
	}
	if f.dryRun {
		for _, warning := range preview.Warnings {
			a.Warn("%s", warning)
		}
		return cli.Render(a.Env, QuarantineResult{QuarantineResult: preview, DryRun: true, Advice: detachAdvice(preview)}, PrintQuarantine)
	}
	a.Propose(preview)
	if a.PrintsText() {
		if err := cli.RenderPart(a.Env, a.Out, preview, printQuarantinePreview); err != nil {
			return err
		}
	}
	if !f.yes {
		verb := "this cuts off "
		if preview.Lifted {
			verb = "this releases "
		}
		if err := a.Confirm(verb + count.List(quarantineNames(a.Platform(), preview), maxNames)); err != nil {
			return err
		}
	}

	r.DryRun = false
	result, err := a.Client().Quarantine(ctx, r)
	if err != nil {
		return err
	}
	for _, warning := range result.Warnings {
		a.Warn("%s", warning)
	}
	if a.PrintsText() { // the preview has asked no other node
		wasShown := func(f api.QuarantinedFront) bool { return slices.Contains(preview.Fronts, f) }
		if err := cli.RenderPart(a.Env, a.Out, slices.DeleteFunc(slices.Clone(result.Fronts), wasShown), printFronts); err != nil {
			return err
		}
	}
	if err := cli.Render(a.Env, quarantineResultOf(a.Platform(), result), printQuarantineOutcome); err != nil {
		return err
	}
	return quarantineError(a.Platform(), result)
}
