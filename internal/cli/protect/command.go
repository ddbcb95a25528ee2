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
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/threshold"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/trial"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

const longHelp = `Take the services of a namespace or Compose project, or the named ones, from learning to enforcement. With -A, take
those of all namespaces but kube-system.

The first run shows the calls that were seen, and writes policies for them in mode alert, which blocks nothing. The
next run enforces them. If all services are in mode alert and have policies already, the first run enforces those.
Ready services do not wait for the others, and a waiting one comes with its reason and remedy.
You confirm once for what blocks nothing, and once for what blocks. Each confirmation is one change for "bulkhead undo".
Without a terminal, the command only prints the plan unless you give --yes, which allows no call that was blocked.

Where the traffic cannot decide, such as who may call a published port, the command asks. Without a terminal it prints
the questions, which --answer answers.

--lookups, --close-node and --close restrict more, and can be combined. --trial prepares a hook, a restore or a new
service: for a limited time, the named services may make new calls, and a new one may also be called. The next run
lists those calls, and keeps only the ones that you allow.

--accept proceeds despite a risk, for one service (RISK:SERVICE) or for all:

  traffic     too few calls were seen to expect that none is missing; a confirmation on a terminal accepts this
  start       no start of the service was seen
  job         no call of a CronJob was seen
  breaks      the change blocks a call that was seen, or packets that an open alert names
  incomplete  the preview lacks the calls of some nodes

The exit code is 0 if every service is enforced, and 4 if steps remain.`

// flags are the values of the command's flags.
type flags struct {
	Options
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
	env.OutFlag(cmd, &values.Out, "write the changes to files in this directory instead of applying them")
	return env.Everyday(env.Refusable(cmd), "list every service, note, question and rule, with its evidence")
}

func (v *flags) register(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringSliceVar(&v.Accept, "accept", nil, "proceed despite these risks: RISK or RISK:SERVICE")
	f.StringSliceVar(&v.answers, "answer", nil, "answer a question: QUESTION=CHOICE")
	f.BoolVar(&v.Close, "close", false, "when all services are enforced, also isolate the namespace's future services")
	f.BoolVar(&v.lookups, "lookups", false, "restrict the DNS lookups of enforced services; the first run blocks nothing")
	f.BoolVar(&v.closeNode, "close-node", false, "restrict the node and host-network containers as clients; the first run blocks nothing")
	f.BoolVar(&v.routes, "routes", false, "only allow the calls that Ingresses and Gateway API routes declare")
	f.BoolVar(&v.prune, "prune", false, "only remove the permissions that you denied, that are unused, or that name missing namespaces")
	f.DurationVar(&v.Idle, "idle", threshold.DefaultIdle, "count a permission as unused after this long")
	f.BoolVar(&v.DryRun, "dry-run", false, "only print the plan; ask nothing and change nothing")
	f.BoolVar(&v.takeOver, "take-over", false, "only bring the changes of live commands, such as allow and deny, into the files of --out")
	f.DurationVar(&v.Trial, "trial", 0, "let the named services make new calls for this long (1s to 168h)")
	f.BoolVar(&v.Yes, "yes", false, "make the changes without confirmation")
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
func (v *flags) options(cmd *cobra.Command, env *cli.Env, names []string) (o Options, err error) {
	o = v.Options
	o.Yes = o.Yes && !o.DryRun
	o.Details, _ = cmd.Flags().GetBool("details")
	if o.Idle <= 0 {
		return o, cli.Usage(cmd, "--idle %v: want a positive duration, such as 720h", o.Idle)
	}
	for _, name := range o.Accept {
		risk, _, _ := strings.Cut(name, ":")
		if !slices.Contains(rollout.Risks, risk) {
			return o, cli.Usage(cmd, "--accept %s: want RISK or RISK:SERVICE, where RISK is one of %s", name, strings.Join(rollout.Risks, ", "))
		}
	}
	if o.Requested, err = v.requested(env); err != nil {
		return o, cli.Usage(cmd, "%v", err)
	}
	if err := checkScope(cmd, env, &o.Options, names, len(v.answers)); err != nil {
		return o, err
	}

	if env.Kube != nil && env.NamespaceFlag() == "" && len(names) > 0 {
		if namespace, _, isQualified := strings.Cut(names[0], "/"); isQualified {
			env.Backend.AssumeNamespace(namespace)
		}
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
	err = selectScope(cmd.Context(), env, &o.Options, names)
	return o, err
}

// requested returns the optional steps that the flags name, apart from --close. Each action has the name of its flag.
func (v *flags) requested(env *cli.Env) (actions []rollout.Action, _ error) {
	given := map[rollout.Action]bool{rollout.RestrictLookups: v.lookups, rollout.CloseNode: v.closeNode, rollout.Routes: v.routes, rollout.Prune: v.prune}
	for _, action := range []rollout.Action{rollout.RestrictLookups, rollout.CloseNode, rollout.Routes, rollout.Prune} {
		if given[action] {
			actions = append(actions, action)
		}
	}
	switch {
	case (v.routes || v.prune) && (len(actions) > 1 || v.Close), v.Trial > 0 && len(actions) > 0:
		return nil, errors.New("--routes, --prune and --trial cannot be combined with each other, or with --lookups, --close-node or --close")
	case v.routes && env.Kube == nil:
		return nil, errors.New("--routes needs a Kubernetes cluster; use kubectl bulkhead")
	}
	return actions, nil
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
	o.Scope = command.Protect(cli.Names(names, env.Qualified)...)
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
			return fmt.Errorf("service %s: cannot have rules; to restrict what it reaches, protect the others with --close-node", e.Display)
		}
		selected = append(selected, directory.Names(m.Services)...)
	}
	o.Selects = selected.Matches
	return nil
}
