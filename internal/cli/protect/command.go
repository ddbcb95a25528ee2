package protect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/exposure"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/trial"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

const longHelp = `Take the services of a namespace or Compose project, or the named ones, from learning to enforcement. With -A, take
those of all namespaces but kube-system.

Each run shows where every service stands, and takes its next step after confirmation: it applies a generated
policy in mode alert, adds the calls that you allowed, or enforces. Ready services do not wait for the
others. A waiting service comes with its reason and remedy, and every step with the command that undoes it.
Without a terminal, the command only prints the plan unless you give --yes, which never decides a review.
It also lists the denied calls from and to its services, each with the commands that allow or deny it.

A step lists what it allows beyond the observed traffic, and the directions that it closes. Where the traffic cannot
decide, such as who may call a published port, the command asks. Without a terminal it prints the questions, which
--answer answers. The policy records the answer. It also asks about each policy that keeps a service open, and
tries a narrower one without blocking. See "bulkhead exposure".

--trial prepares a hook, a restore or a new dependency: for a limited time, the named services may make new calls.
They need not exist yet. The next run lists the calls that they made, and keeps only those that you allow.

--accept proceeds despite a risk, for one service (RISK:SERVICE) or for all:

  traffic     too few connections were seen to expect that none is missing
  start       no start of the service was seen
  job         no connection of a CronJob was seen
  breaks      the step blocks a recorded call
  incomplete  the preview lacks the connections of some nodes

The exit code is 0 if every service is enforced, and 4 if steps remain.`

// flags are the values of the command's flags.
type flags struct {
	rollout.Options
	takeOver      bool
	answers       []string
	routes, prune bool
	lookups       bool
	closeNode     bool
}

// Command returns the command "protect".
func Command(env *cli.Env) *cobra.Command {
	var values flags
	cmd := &cobra.Command{
		Use:   "protect [SERVICE... | --namespace NAMESPACE | -A]",
		Short: "Take services from learning to enforcement, one safe step at a time",
		Long:  longHelp,
		Example: `  bulkhead protect -n shop
  bulkhead protect shop/web shop/db --accept start:shop/db
  bulkhead protect -n shop --answer published:shop/web:TCP/443=outside
  bulkhead protect -n shop --trial 30m migrate api
  bulkhead protect -n shop --out policies --yes`,
		ValidArgsFunction: env.OneOf(env.ServiceNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			if values.takeOver {
				return values.runTakeOver(cmd, env, args)
			}
			o, err := values.options(cmd, env, args)
			if err != nil {
				return err
			}
			report, err := Run(cmd.Context(), env, o)
			if !o.DryRun {
				err = cmp.Or(err, env.FinishFolder(o.Out))
			}
			if err != nil {
				return err
			}
			return cli.ExitIf(!report.Done, cli.ExitNotYet)
		},
	}
	values.register(cmd)
	env.OutFlag(cmd, &values.Out, "write the steps to files in this directory instead of applying them")
	return cmd
}

func (v *flags) register(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringSliceVar(&v.Accept, "accept", nil, "proceed despite these risks: RISK or RISK:SERVICE")
	f.StringSliceVar(&v.answers, "answer", nil, "answer a question: QUESTION=CHOICE")
	f.BoolVar(&v.Details, "details", false, "list every service and note, and every rule of a step with its evidence")
	f.BoolVar(&v.Close, "close", false, "when all services are enforced, also isolate the namespace's future services")
	f.BoolVar(&v.lookups, "lookups", false, "only restrict the DNS lookups of enforced services; the first run blocks nothing")
	f.BoolVar(&v.closeNode, "close-node", false, "only restrict the node and host-network containers as clients; the first run blocks nothing")
	f.BoolVar(&v.routes, "routes", false, "only allow the calls that Ingresses and Gateway API routes declare")
	f.BoolVar(&v.prune, "prune", false, "only remove the permissions that you denied, that are unused, or that name missing namespaces")
	f.DurationVar(&v.Idle, "idle", exposure.DefaultIdle, "count a permission as unused after this long")
	f.BoolVar(&v.DryRun, "dry-run", false, "only print the plan; ask nothing and change nothing")
	f.BoolVar(&v.takeOver, "take-over", false, "only bring the changes of live commands, such as allow and deny, into the files of --out")
	f.DurationVar(&v.Trial, "trial", 0, "let the named services make new calls for this long (1s to 168h)")
	f.BoolVar(&v.Yes, "yes", false, "take the steps without confirmation")
	cli.Complete(cmd, "accept", rollout.Risks...)
}

// runTakeOver brings the changes of live commands into the files of --out.
func (v *flags) runTakeOver(cmd *cobra.Command, env *cli.Env, names []string) error {
	if v.Out == "" || len(names) > 0 || v.routes || v.prune || v.closeNode || v.Close || v.Trial > 0 {
		return cli.Usage(cmd, "--take-over needs --out, and takes no services or other steps")
	}
	for _, name := range []string{"accept", "answer", "lookups"} {
		if cmd.Flags().Changed(name) {
			env.Warn("--%s has no effect with --take-over; give it in a run of its own", name)
		}
	}

	return env.WriteFolder(v.Out, func() error { return env.TakeOver(cmd.Context(), v.Out, v.DryRun) })
}

// options validates the flags and the named services, and converts them to the options of a run.
func (v *flags) options(cmd *cobra.Command, env *cli.Env, names []string) (o rollout.Options, err error) {
	o = v.Options
	o.Yes = o.Yes && !o.DryRun
	if o.Idle <= 0 {
		return o, cli.Usage(cmd, "--idle %v: want a positive duration, such as 720h", o.Idle)
	}
	for _, name := range o.Accept {
		risk, _, _ := strings.Cut(name, ":")
		if !slices.Contains(rollout.Risks, risk) {
			return o, cli.Usage(cmd, "--accept %s: want RISK or RISK:SERVICE, where RISK is one of %s", name, strings.Join(rollout.Risks, ", "))
		}
	}
	if o.Only, err = v.offer(env); err != nil {
		return o, cli.Usage(cmd, "%v", err)
	}
	if err := checkScope(cmd, env, &o, names, len(v.answers)); err != nil {
		return o, err
	}

	if o.Accept, err = env.Risks(cmd.Context(), o.Accept); err != nil {
		return o, err
	}
	answers, err := env.Answers(cmd.Context(), v.answers)
	if err != nil {
		return o, err
	}
	if o.Answers, err = proposal.Parse(answers); err != nil {
		return o, cli.Usage(cmd, "--answer %v", err)
	}
	err = selectScope(cmd.Context(), env, &o, names)
	return o, err
}

// offer returns the offered step that the flags name, or "".
func (v *flags) offer(env *cli.Env) (rollout.Action, error) {
	switch {
	case v.closeNode && (v.lookups || v.routes || v.prune || v.Close || v.Trial > 0):
		return "", errors.New("--close-node cannot be combined with --lookups, --routes, --prune, --close or --trial")
	case v.closeNode:
		return rollout.CloseNode, nil
	case v.lookups && (v.routes || v.prune || v.Close || v.Trial > 0):
		return "", errors.New("--lookups cannot be combined with --routes, --prune, --close or --trial")
	case v.lookups:
		return rollout.RestrictLookups, nil
	case !v.routes && !v.prune:
		return "", nil
	case (v.routes && v.prune) || v.Close || v.Trial > 0:
		return "", errors.New("--routes, --prune, --close and --trial cannot be combined")
	case v.routes && env.Kube == nil:
		return "", errors.New("--routes needs a Kubernetes cluster; use kubectl bulkhead")
	case v.routes:
		return rollout.Routes, nil
	}
	return rollout.Prune, nil
}

// checkScope returns a usage error if the flags do not fit the named services.
func checkScope(cmd *cobra.Command, env *cli.Env, o *rollout.Options, names []string, answers int) error {
	all, _ := cmd.Flags().GetBool("all-namespaces")
	isTrial := cmd.Flags().Changed("trial")
	switch {
	case isTrial && (o.Trial < time.Second || o.Trial > trial.MaxDuration):
		return cli.Usage(cmd, "--trial %v: want 1s to 168h", o.Trial)
	case isTrial && len(names) == 0:
		return cli.Usage(cmd, "--trial needs the services that may make new calls; they need not exist yet")
	case isTrial && len(o.Accept)+answers > 0:
		return cli.Usage(cmd, "--trial takes no other step; omit --accept and --answer")
	case o.Close && len(names) > 0:
		return cli.Usage(cmd, "--close applies to a whole namespace or project; omit the services")
	case len(names) == 0 && env.Namespace() == "" && !all:
		return cli.Usage(cmd, "name services, or a namespace or Compose project with --namespace, or give -A; list them with: bulkhead mode")
	}
	return nil
}

// selectScope selects the named services, or else those of the namespace, or else all.
func selectScope(ctx context.Context, env *cli.Env, o *rollout.Options, names []string) error {
	o.Scope = command.Protect(env.ShowAll(cli.Names(names, env.Qualified))...)
	o.Kubernetes = env.Kube != nil
	if o.Kubernetes {
		env.Backend.AllowOtherNamespaces()
	}
	if o.Trial > 0 {
		for _, name := range names {
			service, err := env.OneOrFuture(ctx, name)
			if err != nil {
				return err
			}
			o.TrialServices = append(o.TrialServices, service)
		}
		return nil
	}
	if len(names) == 0 && env.Namespace() == "" {
		o.SelectAll()
		return nil
	}
	if len(names) == 0 {
		o.Namespace = env.Namespace()
		o.Scope = command.Protect().In(o.Namespace)
		o.Selects = func(service string) bool { return env.InNamespace(service) }
		return nil
	}
	var selected cli.ServiceFilter
	for _, name := range names {
		m, err := env.FindServices(ctx, name)
		if err != nil {
			return err
		}
		if e := m.Services[0]; e.Life == directory.Gone {
			env.Warn("service %s: gone, so there is nothing to protect; start it first", e.Display)
		}
		if e := m.Services[0]; e.HostNetwork && len(names) == 1 && len(m.Services) == 1 {
			return fmt.Errorf("service %s: cannot have rules; to restrict what it reaches, protect the others with %s", e.Display, closeNodeFlag)
		}
		selected = append(selected, directory.Names(m.Services)...)
	}
	o.Selects = selected.Matches
	return nil
}
