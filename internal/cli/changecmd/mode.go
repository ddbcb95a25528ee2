package changecmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// modeFlags are the flags of the command "mode".
type modeFlags struct {
	all    bool
	lift   bool
	yes    bool
	dryRun bool
	within time.Duration
}

func (a *app) mode() *cobra.Command {
	var f modeFlags
	cmd := a.Listing(&cobra.Command{
		Use:   "mode [SERVICE | --namespace NAMESPACE | --all] [learn|alert|enforce|default]",
		Short: "Show or set the enforcement mode of a service: learn, alert, enforce",
		Long: `Show or set the enforcement mode of a service.

  learn    all traffic passes and is recorded
  alert    all traffic passes; connections that policy would deny raise an alert
  enforce  connections that policy denies are blocked and raise an alert
  default  remove the mode set by command, so that policies, Namespace labels and the configuration apply

As "kubectl bulkhead", the command sets the label of a Namespace or, for one service, an annotation on it.
Lowering the mode of a namespace replaces the stricter modes of its services and policies, until you set it to
default or enforce. The command exits with 3 if a service still blocks calls.
On a host, --namespace selects the current services of a namespace, Compose project, Swarm stack or Nomad job.

If enforce would block recorded connections, the command lists them and asks for confirmation. It exits
with 3 if you decline. With --confirm-within, the change is rolled back unless it is confirmed in time.

"--all learn" is the emergency switch. It overrides the modes of Namespace labels and the configuration, works
without the Kubernetes API, and exits with 3 if a node did not apply it. On a node whose daemon does not answer,
it removes all rules and lets containers start. --lift restores the modes from before.
"--all default" removes all modes that the nodes store, including those of single services.`,
		Args:              cli.ArgCount("at most two: SERVICE and a mode", 0, 1, 2),
		ValidArgsFunction: a.completeMode,
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.runMode(cmd, args, f)
		},
	})
	cmd.Flags().BoolVar(&f.all, "all", false, "all current and future services")
	cmd.Flags().BoolVar(&f.lift, "lift", false, "turn the emergency switch off and restore the modes from before")
	cmd.Flags().DurationVar(&f.within, "confirm-within", 0, "roll back after this time (1s to 24h) unless confirmed")
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "preview the change without applying it")
	cmd.Flags().BoolVar(&f.yes, "yes", false, "do not prompt for confirmation")
	return a.Refusable(cmd)
}

// runMode selects the form of the command from its arguments and flags.
func (a *app) runMode(cmd *cobra.Command, args []string, f modeFlags) error {
	switch {
	case f.lift && (len(args) > 0 || a.Watch):
		return cli.Usage(cmd, "--lift takes no service, mode or --watch")
	case f.lift:
		return a.liftSwitch(cmd, f)
	case len(args) == 0:
		return a.listModes(cmd, "*")
	case f.all && a.NamespaceFlag() != "":
		return cli.Usage(cmd, "--all sets the mode in every namespace; omit it to set that of namespace %s", a.NamespaceFlag())
	case f.all && len(args) > 1:
		return cli.Usage(cmd, "--all takes no service, only a mode")
	case f.all:
		return a.setServiceMode(cmd, "*", args[0], f)
	case a.startsWithMode(args):
		return a.setNamespaceMode(cmd, args, &Change{mode: args[0], DryRun: f.dryRun, Yes: f.yes, within: f.within})
	case len(args) == 1:
		return a.listModes(cmd, args[0])
	}
	return a.setServiceMode(cmd, args[0], args[1], f)
}

// startsWithMode reports whether the first argument is a mode and not the name of a service. "default" can be either.
func (a *app) startsWithMode(args []string) bool {
	if _, err := policy.ParseMode(args[0]); err == nil {
		return true
	}
	hasNamespaces := a.Kube != nil || a.NamespaceFlag() != ""
	return args[0] == api.ModeDefault && len(args) == 1 && hasNamespaces
}

// setServiceMode sets the mode of one service, or of all if service is "*".
func (a *app) setServiceMode(cmd *cobra.Command, service, mode string, f modeFlags) error {
	if a.Watch {
		return cli.Usage(cmd, "--watch only applies to listing; omit it to set a mode")
	}
	if err := cli.CheckMode(cmd, mode); err != nil && mode != api.ModeDefault {
		return err
	}
	services, members, err := a.modeTargets(cmd.Context(), service, mode)
	if err != nil {
		return err
	}

	if len(services) == 0 { // resolving the name has printed why
		return a.Print(api.ServiceMode{Service: members[0]}, func() {})
	}

	request := api.ApplyRequest{Mode: mode, Services: services}
	emergency := service == "*" && mode == policy.Learn.String()
	switch {
	case f.dryRun:
		return a.run(cmd, &Change{Request: request, members: members, DryRun: true, within: f.within})
	case emergency && f.within == 0:
		return a.emergencySwitch(cmd)
	case emergency:
		return a.run(cmd, &Change{Request: request, urgent: true, Yes: true, within: f.within, wait: switchWait})
	case f.within != 0 || len(services) > 1:
		err = a.run(cmd, &Change{Request: request, mode: mode, members: members, Yes: f.yes, within: f.within})
	default:
		err = a.setMode(cmd, service, &Change{Request: request, mode: mode, members: members, Yes: f.yes})
	}
	if err != nil {
		return err
	}
	return a.checkLowered(cmd.Context(), mode, func(s string) bool { return service == "*" || slices.Contains(services, s) })
}

// modeTargets returns the stored names whose mode a command sets: that of a service, an application or a future service.
// The mode "default" also removes one that an earlier version stored under the name as it was typed. members are
// the known services that the name stands for. There is no target for a service on the host network.
func (a *app) modeTargets(ctx context.Context, name, mode string) (targets, members []string, _ error) {
	if name == "*" {
		return []string{name}, nil, nil
	}
	m, err := a.FindOrFuture(ctx, name)
	if err != nil {
		return nil, nil, err
	}

	targets = []string{m.Name}
	if len(m.Services) > 0 && m.By != directory.ByApplication {
		e, err := m.One()
		if err != nil {
			return nil, nil, err
		}
		if e.HostNetwork && mode != api.ModeDefault {
			return nil, directory.Names(m.Services), nil
		}
		targets[0] = e.Service.String()
		if mode == api.ModeDefault {
			targets = append(targets, a.formerNamesWithMode(ctx, e)...)
		}
	}
	if stale := a.OnlyNamed(ctx, name); mode == api.ModeDefault && stale != "" && !slices.Contains(targets, stale) {
		if len(m.Services) == 0 {
			targets = nil
		}
		targets = append(targets, stale)
	}
	return targets, directory.Names(m.Services), nil
}

// formerNamesWithMode returns the names that other releases gave to a service, and under which it has a mode.
func (a *app) formerNamesWithMode(ctx context.Context, e *directory.Entry) (names []string) {
	if len(e.OtherNames) == 0 {
		return nil
	}
	modes, _ := a.RawClient().Modes(ctx) // the change reports why the daemon does not answer
	for _, m := range modes {
		name, inNamespace := strings.CutPrefix(m.Service, e.Service.Namespace+"/")
		isOwn := m.Source == api.ModeFromService || m.Source == api.ModeFromAnnotation
		if inNamespace && isOwn && slices.Contains(e.OtherNames, name) {
			names = append(names, m.Service)
		}
	}
	return names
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
		if args[0] == api.ModeDefault {
			services = append(services, a.MisplacedModes(a.NamespaceFlag())...)
		}
		c.Request.Mode = args[0]
		c.Request.Services = services
		return a.run(cmd, c)
	}
	label := api.ModeLabel{Namespace: a.NamespaceFlag(), Mode: args[0]}
	if label.Mode == api.ModeDefault {
		label.Mode = "" // removes the label
	}
	c.Request.ModeLabels = []api.ModeLabel{label}
	if err := a.run(cmd, c); err != nil || c.DryRun {
		return err
	}
	return a.checkLowered(cmd.Context(), c.mode, func(s string) bool { return strings.HasPrefix(s, label.Namespace+"/") })
}

func (a *app) completeMode(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	if len(args) == 0 && !cmd.Flags().Changed("all") {
		return a.OneOf(a.ServiceNames)(cmd, args, typed)
	}
	return []string{"learn", "alert", "enforce"}, cobra.ShellCompDirectiveNoFileComp
}

func (a *app) listModes(cmd *cobra.Command, service string) error {
	var selected cli.ServiceFilter
	if service != "*" {
		m, err := a.FindServices(cmd.Context(), service)
		if err != nil {
			return err
		}
		selected = append(directory.Names(m.Services), m.Name) // an application may have a mode of its own
	}

	modes, err := a.Client().Modes(cmd.Context())
	if err != nil {
		return err
	}
	kept := []ModeRow{} // not nil, so that JSON has an empty list
	for _, m := range modes {
		if selected.Matches(m.Service) {
			kept = append(kept, ModeRow{m, m.Life == string(directory.Gone) && !m.ByCommand && service == "*"})
		}
	}
	if len(kept) == 0 && service != "*" {
		return fmt.Errorf("service %s: has no mode, because it is gone or has not run yet; list services with: bulkhead mode", service)
	}

	caveats, err := a.Backend.Caveats(cmd.Context())
	if err != nil {
		return err
	}
	for _, text := range caveats {
		a.Warn("%s", text)
	}
	if a.Output == "name" {
		return cli.PrintList(a.Env, kept, kept, func(m ModeRow) string { return cli.ServiceName(m.ServiceMode) }, nil)
	}
	return cli.Render(a.Env, kept, PrintModes)
}

// origin describes where a mode comes from.
func origin(m api.ServiceMode) string {
	switch m.Source {
	case api.ModeFromPolicy:
		return cmp.Or(m.Policy, m.Source)
	case api.ModeFromLabel, api.ModeFromAnnotation, api.ModeFromLimit:
		return "Namespace " + m.Source
	case api.ModeFromAll, api.ModeFromApplication:
		return "command for " + m.Source
	case api.ModeFromService:
		return "command"
	case api.ModeFromSwitch:
		return "emergency switch"
	}
	if r := m.Response; r != nil {
		return fmt.Sprintf("response to alert %s, until %s", r.Alert, r.Until.Local().Format("Jan _2 15:04"))
	}
	return m.Source
}

// mayEnforce reports whether setting a mode can block traffic. The default mode may be enforce.
func mayEnforce(mode string) bool { return mode == policy.Enforce.String() || mode == api.ModeDefault }

// optionalPreview limits the wait for a preview that a change of mode can do without.
const optionalPreview = 5 * time.Second

// setMode sets the mode of one name, for a change that needs no later confirmation.
func (a *app) setMode(cmd *cobra.Command, name string, c *Change) error {
	// A lower mode may be urgent. Its preview waits for no other node, and its failure does not stop it.
	guarded := c.guarded()
	ctx := cmd.Context()
	if !guarded {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, optionalPreview)
		defer cancel()
	}
	p, err := a.Client().Preview(ctx, c.Request)
	if err != nil && guarded {
		return err
	}

	// Only the mode is the subject here. Its warnings come with the result, unless they bear on a question.
	previewed, unintended := a.judge(c, p)
	question := c.question(a.Env, p, unintended, c.mode)
	review := Review{Previewed{SideEffects: previewed.SideEffects}, question != ""}
	shown := &review.Preview
	if guarded {
		shown.Breaks, shown.Risks, shown.Incomplete = p.Breaks, p.Risks, p.Incomplete
	}
	if review.Prompted {
		shown.Warnings = p.Warnings
	}
	if err := a.review(review, question); err != nil {
		return err
	}

	actual, err := a.Client().SetMode(cmd.Context(), api.ServiceMode{Service: c.Request.Services[0], Mode: c.mode, Token: c.Request.Token})
	if err != nil {
		return err
	}
	result := ModeSet{ServiceMode: actual, Review: review, Name: name}
	if isUndeployed(actual) {
		result.Similar = a.SimilarService(cmp.Or(actual.DisplayName, actual.Service))
	}
	if err := cli.Render(a.Env, result, PrintModeSet); err != nil {
		return err
	}
	return a.reportFailedWorkloads(cmd.Context())
}
