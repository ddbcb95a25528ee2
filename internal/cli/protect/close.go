package protect

import (
	"context"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
)

const cannotClose = "future services are open; cannot %v"

// offerClosing adds the step that closes the namespace or project, if the user asked for it or can be asked.
func (r *run) offerClosing(ctx context.Context) error {
	name := r.Opts.Namespace
	switch {
	case r.Opts.All && name == "":
		return r.offerClosingAll(ctx)
	case name == "" || r.Closed() || slices.ContainsFunc(r.Report.Services, rollout.NeedsSteps):
		return nil
	case r.Facts.Team && !r.Facts.CarriesModes():
		r.Report.Notef("future services are open; only a cluster administrator can close %s: %s", name, r.Opts.Scope.Flag("--close"))
		return nil
	case !r.Opts.Close && r.terminal == nil && !r.canOffer(ctx, r.Run):
		return nil
	case !r.Opts.Close && r.terminal == nil:
		const note = "future services of %s are open; to close it: %s"
		if r.IsNarrowing() { // that comes first
			r.Report.Remarkf(nil, note, name, r.Command().Flag("--close"))
		} else {
			r.Report.Notef(note, name, r.Command().Flag("--close"))
		}
		r.closable = true
		return nil
	}
	step, err := r.ClosingStep(ctx)
	if err != nil && !r.Opts.Close {
		r.Report.Notef(cannotClose, err)
		return nil
	}
	if err != nil {
		return err
	}
	if c := step.Change; c.Namespace != "" && r.Opts.Out == "" {
		if reason := r.Managed(ctx, api.ModeLabel{Namespace: name, Mode: c.Mode}); reason != "" {
			var plan rollout.Plan
			if plan.Waitf("", "%s: %s", reason, terminal.Verbatim(r.WithFiles(name))); !r.Opts.Close {
				plan = plan.Optional()
			}
			r.Report.Add(plan)
			return nil
		}
	}
	r.Report.Steps = append(r.Report.Steps, step)
	return r.take(ctx, step, r.Opts.Close)
}

// canOffer reports whether a namespace or project can be closed, and notes why not.
func (r *run) canOffer(ctx context.Context, application *rollout.Run) bool {
	err := application.CheckClosing(ctx)
	if err != nil {
		r.Report.Notef(cannotClose, err)
	}
	return err == nil
}

// offerClosingAll offers to close each namespace and project of a run over all namespaces.
func (r *run) offerClosingAll(ctx context.Context) error {
	var open []string
	for _, application := range r.Applications() {
		part := *r
		part.Run = application
		if part.Closed() || slices.ContainsFunc(part.Report.Services, rollout.NeedsSteps) {
			continue
		}
		if !r.Opts.Close && r.terminal == nil {
			if r.canOffer(ctx, application) {
				open = append(open, part.Opts.Namespace)
			}
			continue
		}
		err := part.offerClosing(ctx)
		r.changed = r.changed || part.changed
		r.Report.Add(part.Report.Plan)
		if err != nil {
			return err
		}
	}
	if len(open) > 0 {
		r.Report.Notef("future services of %s are open; to close them: %s", rollout.List(open), r.Command().Flag("--close"))
		r.closable = true
	}
	return nil
}
