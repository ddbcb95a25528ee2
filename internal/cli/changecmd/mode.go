package changecmd

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func (a *app) mode() *cobra.Command {
	var all, yes, lift bool
	var within time.Duration
	cmd := a.Listing(&cobra.Command{
		Use:   "mode [SERVICE | --namespace NAMESPACE | --all] [learn|alert|enforce|default]",
		Short: "Show or set the enforcement mode of a service: learn, alert, enforce",
		Long: `Show or set the enforcement mode of a service.

  learn    all traffic passes and is recorded
  alert    all traffic passes; connections that policy would deny raise an alert
  enforce  connections that policy denies are blocked and raise an alert
  default  remove the mode set by command, so that Namespace labels and the configuration apply

As "kubectl bulkhead", the command sets the label of a Namespace or, for one service, an annotation on it.
On a host, --namespace selects the current services of a namespace, Compose project, Swarm stack or Nomad job.

If enforce would block recorded connections, the command lists them and asks for confirmation. It exits
with 3 if you decline. With --confirm-within, the change is rolled back unless it is confirmed in time.

"--all learn" is the emergency switch. It overrides the modes of Namespace labels and the configuration, works
without the Kubernetes API, and exits with 3 if a node did not apply it. --lift restores the modes from before.`,
		Args:              cli.ArgCount("at most two: SERVICE and a mode", 0, 1, 2),
		ValidArgsFunction: a.completeMode,
		RunE: func(cmd *cobra.Command, args []string) error {
			if lift {
				if len(args) > 0 || a.Watch {
					return cli.Usage(cmd, "--lift takes no service, mode or --watch")
				}
				err := a.run(cmd, &Change{Request: api.ApplyRequest{Do: api.DoLift}, Yes: yes, within: within, wait: switchWait})
				if err == nil {
					a.printWaived(cmd.Context())
				}
				return err
			}
			service := "*"
			if all && len(args) > 0 && a.NamespaceFlag() != "" {
				return cli.Usage(cmd, "--all sets the mode in every namespace; omit it to set that of namespace %s", a.NamespaceFlag())
			}
			if !all && len(args) > 0 {
				if _, err := policy.ParseMode(args[0]); err == nil || args[0] == api.ModeDefault && len(args) == 1 && (a.Kube != nil || a.NamespaceFlag() != "") {
					return a.setNamespaceMode(cmd, args, &Change{Yes: yes, within: within})
				}
				service = a.Qualified(args[0])
				args = args[1:]
			}
			if len(args) > 1 {
				return cli.Usage(cmd, "--all takes no service, only a mode")
			}
			if len(args) == 0 {
				return a.listModes(cmd, service)
			}
			if a.Watch {
				return cli.Usage(cmd, "--watch only applies to listing; omit it to set a mode")
			}
			if err := cli.CheckMode(cmd, args[0]); err != nil && args[0] != api.ModeDefault {
				return err
			}
			if service == "*" && args[0] == policy.Learn.String() {
				if within == 0 {
					return a.emergencySwitch(cmd)
				}
				return a.run(cmd, &Change{Request: api.ApplyRequest{Mode: args[0], Services: []string{service}}, urgent: true, Yes: true, within: within, wait: switchWait})
			}
			if within != 0 {
				return a.run(cmd, &Change{Request: api.ApplyRequest{Mode: args[0], Services: []string{service}}, Yes: yes || !mayEnforce(args[0]), within: within})
			}
			return a.setMode(cmd, api.ServiceMode{Service: service, Mode: args[0]}, yes)
		},
	})
	cmd.Flags().BoolVar(&all, "all", false, "all current and future services")
	cmd.Flags().BoolVar(&lift, "lift", false, "turn the emergency switch off and restore the modes from before")
	cmd.Flags().DurationVar(&within, "confirm-within", 0, "roll back after this time (1s to 24h) unless confirmed")
	cmd.Flags().BoolVar(&yes, "yes", false, "do not prompt before enforcing")
	return cmd
}

// setNamespaceMode sets or removes the mode label of the namespace of --namespace. A host has no such labels, so there
// it sets the mode of each service.
func (a *app) setNamespaceMode(cmd *cobra.Command, args []string, c *Change) error {
	switch {
	case len(args) > 1 || a.Watch:
		return cli.Usage(cmd, "mode %s: a service name or --all is required", args[0])
	case a.NamespaceFlag() == "":
		return cli.Usage(cmd, "mode %s: a service name, --namespace or --all is required", args[0])
	case a.Kube == nil:
		services, err := a.KnownServicesIn(cmd.Context(), a.NamespaceFlag())
		if err != nil {
			return err
		}
		c.Request.Mode = args[0]
		c.Request.Services = services
		c.Yes = c.Yes || !mayEnforce(args[0])
		return a.run(cmd, c)
	}
	label := api.ModeLabel{Namespace: a.NamespaceFlag(), Mode: args[0]}
	if label.Mode == api.ModeDefault {
		label.Mode = ""
	}
	c.Request.ModeLabels = []api.ModeLabel{label}
	c.Yes = c.Yes || !mayEnforce(args[0])
	return a.run(cmd, c)
}

func (a *app) completeMode(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	if len(args) == 0 && !cmd.Flags().Changed("all") {
		return a.OneOf(a.ServiceNames)(cmd, args, typed)
	}
	return []string{"learn", "alert", "enforce"}, cobra.ShellCompDirectiveNoFileComp
}

func (a *app) listModes(cmd *cobra.Command, service string) error {
	modes, err := a.Client().Modes(cmd.Context())
	if err != nil {
		return err
	}
	kept := slices.DeleteFunc(append([]api.ServiceMode{}, modes...), func(m api.ServiceMode) bool {
		return service != "*" && m.Service != service && m.Application != service
	})
	if len(kept) == 0 && service != "*" {
		return cli.UnknownService(service, modes)
	}
	return cli.PrintList(a.Env, kept, kept, cli.ServiceName, func() {
		var rows [][]string
		for _, m := range kept {
			rows = append(rows, []string{cmp.Or(cli.ServiceName(m), "(new services)"), m.Mode, strings.Join(m.Isolated, ","), strconv.Itoa(m.Workloads), strings.Join(m.Warnings, "; ")})
		}
		a.Table("SERVICE MODE ISOLATED WORKLOADS WARNING", rows)
	})
}

func mayEnforce(mode string) bool { return mode == policy.Enforce.String() || mode == api.ModeDefault }

func (a *app) setMode(cmd *cobra.Command, want api.ServiceMode, yes bool) error {
	if mayEnforce(want.Mode) && !yes {
		p, err := a.Client().Preview(cmd.Context(), api.ApplyRequest{Mode: want.Mode, Services: []string{want.Service}})
		if err != nil {
			return err
		}
		a.warnRows("breaks", p.Breaks)
		cli.PrintCaveats(a.Err, p.Risks, p.Incomplete)
		effect := mayBreakUnseen
		if len(p.Breaks) > 0 {
			effect = "breaks " + cli.Plural(len(p.Breaks), "seen edge", "seen edges")
		}
		if len(p.Breaks)+len(p.Incomplete) > 0 {
			a.warn(p.Warnings)
			if err := a.Confirm("enforce " + effect); err != nil {
				return err
			}
		}
		want.Token = p.Token
	}
	is, err := a.Client().SetMode(cmd.Context(), want)
	if err != nil {
		return err
	}
	if err := a.Print(is, func() { a.printMode(is) }); err != nil {
		return err
	}
	return a.reportFailedWorkloads(cmd.Context())
}

func (a *app) printMode(is api.ServiceMode) {
	for _, w := range is.Warnings {
		fmt.Fprintf(a.Out, "warning  %s\n", w)
	}
	where := cli.Plural(is.Workloads, "workload", "workloads")
	if is.Unconfirmed > 0 {
		where = fmt.Sprintf("%d of %s", max(is.Workloads-is.Unconfirmed, 0), where)
	}
	fmt.Fprintf(a.Out, "%s: %s, active in %s\n", cmp.Or(cli.ServiceName(is), "all services"), a.Colorize(is.Mode), where)
}
