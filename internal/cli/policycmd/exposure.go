package policycmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/exposure"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const exposureHelp = `Show what can reach each service and what it can reach, under all policies and modes.

Without an argument, it prints one line for each service, the most open first and those that do not run last. For one
service, it lists its clients and servers. --details adds each permission with the rule that grants it:

  used      observed calls need it
  decided   it was answered, allowed in review or inferred, or it expires
  implicit  it needs no rule: the workload's node, and DNS
  unused    no call needs it, or only one that is held or denied in review; to remove it, run "bulkhead protect"

With --since, it reads the recorded history instead: when each service was open, which changes allowed more, and who
got in because of that. --details lists all periods and all clients.

With -f, it needs no daemon. It reads policies and workloads from the files and traffic from --flows, and assumes
mode enforce. With --fail-on-excess, the exit code is 1 if a permission is unused or the traffic is incomplete.`

type exposureFlags struct {
	paths []string
	flows string
	since string
	fail  bool
}

// Exposure returns the command "exposure".
func Exposure(env *cli.Env) *cobra.Command {
	var f exposureFlags
	cmd := &cobra.Command{
		Use:   "exposure [SERVICE]",
		Short: "Show who can call each service, and what is allowed but never used",
		Long:  exposureHelp,
		Example: `  bulkhead exposure -n shop
  bulkhead exposure shop/db
  bulkhead exposure -n shop --since 30d
  bulkhead exposure -f policies -f manifests --flows graph.json --fail-on-excess`,
		ValidArgsFunction: env.OneOf(env.ServiceNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case len(args) > 1:
				return cli.Usage(cmd, "want at most one SERVICE; repeat -f for several files")
			case f.flows != "" && len(f.paths) == 0:
				return cli.Usage(cmd, "--flows needs the policies and workloads; add them with -f")
			case cmd.Flags().Changed("since"):
				return (&app{env}).pastExposure(cmd, &f, args)
			}
			return (&app{env}).exposure(cmd.Context(), &f, args)
		},
	}
	env.FilesFlag(cmd, &f.paths)
	cmd.Flags().StringVar(&f.flows, "flows", "", `with -f, the traffic that "bulkhead graph -o json" wrote`)
	cmd.Flags().StringVar(&f.since, "since", "", "report the past, from a duration ago (30d), a date or a clock time")
	cmd.Flags().BoolVar(&f.fail, "fail-on-excess", false, "exit with 1 if a permission is unused")
	return env.Everyday(cmd, "list every permission with its rule, or with --since every period and client")
}

func (a *app) exposure(ctx context.Context, f *exposureFlags, args []string) (err error) {
	measure := a.Client().Exposure
	if len(f.paths) > 0 {
		in, err := a.exposureInput(f)
		if err != nil {
			return err
		}
		measure = func(_ context.Context, r api.ExposureRequest) (api.Exposure, error) {
			return exposure.Of(in, r)
		}
	}

	request := api.ExposureRequest{Namespace: a.Namespace(), Details: len(args) > 0}
	for _, name := range args {
		request.Services = append(request.Services, a.Qualified(name))
	}
	x, err := measure(ctx, request)
	switch {
	case api.HasCode(err, api.NotFound):
		return fmt.Errorf("the daemon cannot measure exposure (%w); upgrade it to the version of this program", err)
	case err != nil:
		return err
	case len(x.Services) == 0:
		return a.nothingSelected(ctx, request)
	}

	r := a.exposureResult(ctx, x, request.Details)
	if len(f.paths) == 0 {
		r.NextSteps = append(r.NextSteps, a.protectSteps(x.Services, request.Details)...)
	}
	fails := f.fail && (r.WithExcess > 0 || len(x.Incomplete) > 0)
	return cmp.Or(cli.Render(a.Env, r, PrintExposure), cli.ExitIf(fails, cli.ExitError))
}

// nothingSelected returns the reason why a request has an empty answer.
func (a *app) nothingSelected(ctx context.Context, r api.ExposureRequest) error {
	switch {
	case len(r.Services) > 0:
		m, err := a.FindServices(ctx, r.Services[0])
		switch {
		case err != nil:
			return err
		case m.Services[0].Life == directory.Gone:
			return fmt.Errorf("service %s: gone, so it has no exposure", m.Services[0].Display)
		}
		return fmt.Errorf("service %s: on the host's network, where no policy applies", m.Services[0].Display)
	case r.Namespace != "":
		return fmt.Errorf("namespace or project %s has no known services; list services with: bulkhead exposure -A", r.Namespace)
	}
	return errors.New("no service is known; start the workloads, or add their manifests with -f")
}

// exposureInput reads the files.
func (a *app) exposureInput(f *exposureFlags) (*exposure.Input, error) {
	files, err := a.readNodeState(f.paths)
	if err != nil {
		return nil, err
	}
	flows, err := a.readFlows(f.flows)
	if err != nil {
		return nil, err
	}

	recording, err := parseRecording(f.flows, flows)
	if err != nil {
		return nil, err
	}
	input, err := a.parseForEvaluation(files)
	if err != nil {
		return nil, err
	}
	if f.flows == "" {
		a.Warn("without --flows, no permission counts as used")
	}

	now := time.Now()
	ev := evidenceOf(input, recording)
	a.UseDirectory(directory.OfView(ev.View))
	policies := map[state.PolicyRef]state.Policy{}
	addPolicies(policies, input.Set)
	s := &state.State{View: ev.View, Modes: state.NewModes(state.Config{Default: policy.Enforce}, nil)}
	if s.Policies, err = state.NewPolicies(policies, now); err != nil {
		return nil, cli.BadInput(err)
	}
	return &exposure.Input{State: s, Edges: ev.Edges, Unseen: ev.Unseen, Gaps: ev.Gaps, Resolve: ev.Resolve, Now: now}, nil
}
