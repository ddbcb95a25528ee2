package protect

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/trial"
	"github.com/bulkhead-firewall/bulkhead/internal/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// Command returns the command "protect".
func Command(env *cli.Env) *cobra.Command {
	var o Options
	var answers []string
	var routes, prune bool
	cmd := &cobra.Command{
		Use:   "protect [SERVICE... | --namespace NAMESPACE | -A]",
		Short: "Take services from learning to enforcement, one safe step at a time",
		Long: `Take the services of a namespace or Compose project, or the named ones, from learning to enforcement. With -A, take
those of all namespaces but kube-system.

Each run shows where every service stands, and takes its next step after confirmation: it applies a generated
policy in mode alert, adds the connections that you accepted, or enforces. Ready services do not wait for the
others. Every blocker comes with the command that clears it, and every step with the command that undoes it.
Without a terminal, the command only prints the plan unless you give --yes, which never decides a review.
It also lists the denied connections from and to its services, each with the commands that allow or refuse it.

A step lists what it allows beyond the observed traffic, and the directions that it closes. Where the traffic cannot
decide, such as who may call a published port, the command asks. Without a terminal it prints the question, which
--answer answers. The policy records the answer.

--trial prepares a hook, a restore or a new dependency: for a limited time, the named services may make new calls.
They need not exist yet. The next run lists the calls that they made, and keeps only those that you accept.

--accept proceeds despite a risk, for one service (RISK:SERVICE) or for all:

  traffic     too few connections were seen to expect that none is missing
  start       no start of the service was seen
  job         no connection of a CronJob was seen
  breaks      the step blocks a recorded connection
  incomplete  the preview lacks the connections of some nodes

The exit code is 0 if every service is enforced, and 4 if steps remain.`,
		Example: `  bulkhead protect -n shop
  bulkhead protect shop/web shop/db --accept start:shop/db
  bulkhead protect -n shop --answer published:shop/web:TCP/443=outside
  bulkhead protect -n shop --trial 30m migrate api
  bulkhead protect -n shop --out policies --yes`,
		ValidArgsFunction: env.OneOf(env.ServiceNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			for i, name := range o.Accept {
				risk, service, named := strings.Cut(name, ":")
				if !slices.Contains(Risks, risk) {
					return cli.Usage(cmd, "--accept %s: want RISK or RISK:SERVICE, where RISK is one of %s", name, strings.Join(Risks, ", "))
				}
				if named {
					o.Accept[i] = risk + ":" + env.Qualified(service)
				}
			}
			var err error
			if o.Answers, err = proposal.Parse(answers); err != nil {
				return cli.Usage(cmd, "--answer %v", err)
			}
			if o.Only, err = chooseOffer(routes, prune, &o, env.Kube != nil); err != nil {
				return cli.Usage(cmd, "%v", err)
			}
			if err := checkScope(cmd, env, &o, args); err != nil {
				return err
			}
			if err := selectScope(cmd.Context(), env, &o, args); err != nil {
				return err
			}
			report, err := Run(cmd.Context(), env, o)
			if err != nil {
				return err
			}
			return cli.ExitIf(!report.Done, cli.ExitNotYet)
		},
	}
	f := cmd.Flags()
	f.StringSliceVar(&o.Accept, "accept", nil, "proceed despite these risks: RISK or RISK:SERVICE")
	f.StringSliceVar(&answers, "answer", nil, "answer a question: QUESTION=CHOICE")
	f.BoolVar(&o.Details, "details", false, "list every rule of a step with its evidence")
	f.BoolVar(&o.Close, "close", false, "when all services are enforced, also isolate the namespace's future services")
	f.BoolVar(&routes, "routes", false, "only allow the calls that Ingresses and Gateway API routes declare")
	f.BoolVar(&prune, "prune", false, "only remove the rules for namespaces that do not exist")
	f.StringVar(&o.Out, "out", "", "write the steps to files in this directory instead of applying them")
	f.DurationVar(&o.Trial, "trial", 0, "let the named services make new calls for this long (1s to 168h)")
	f.BoolVar(&o.Yes, "yes", false, "take the steps without confirmation")
	cli.Complete(cmd, "accept", Risks...)
	return cmd
}

// checkScope returns a usage error if the flags do not fit the named services.
func checkScope(cmd *cobra.Command, env *cli.Env, o *Options, names []string) error {
	all, _ := cmd.Flags().GetBool("all-namespaces")
	isTrial := cmd.Flags().Changed("trial")
	switch {
	case isTrial && (o.Trial < time.Second || o.Trial > trial.MaxDuration):
		return cli.Usage(cmd, "--trial %v: want 1s to 168h", o.Trial)
	case isTrial && len(names) == 0:
		return cli.Usage(cmd, "--trial needs the services that may make new calls; they need not exist yet")
	case isTrial && len(o.Accept)+len(o.Answers) > 0:
		return cli.Usage(cmd, "--trial takes no other step; omit --accept and --answer")
	case o.Close && len(names) > 0:
		return cli.Usage(cmd, "--close applies to a whole namespace or project; omit the services")
	case len(names) == 0 && env.Namespace() == "" && !all:
		return cli.Usage(cmd, "name services, or a namespace or Compose project with --namespace, or give -A; list them with: bulkhead mode")
	}
	return nil
}

// selectScope selects the named services, or else those of the namespace, or else all.
func selectScope(ctx context.Context, env *cli.Env, o *Options, names []string) error {
	if o.Kubernetes = env.Kube != nil; o.Kubernetes {
		env.Backend.AllowOtherNamespaces()
	}
	if o.Trial > 0 {
		for _, name := range names {
			o.TrialServices = append(o.TrialServices, env.Qualified(name))
			o.Scope += " " + quote.Shell(env.Qualified(name))
		}
		return nil
	}
	if len(names) == 0 && env.Namespace() == "" {
		o.selectAll()
		return nil
	}
	if len(names) == 0 {
		o.Namespace, o.Scope = env.Namespace(), " -n "+quote.Shell(env.Namespace())
		o.Selects = func(service string) bool { return env.InNamespace(service) }
		return nil
	}
	var selected cli.ServiceFilter
	for _, name := range names {
		filter, err := env.SelectServices(ctx, name)
		if err != nil {
			return err
		}
		if len(filter) == 1 { // selectServices has printed the nearest known name
			return cli.ExitWith(cli.ExitError)
		}
		selected = append(selected, filter...)
		o.Scope = o.Scope + " " + quote.Shell(env.Qualified(name))
	}
	o.Selects = selected.Matches
	return nil
}
