package policycmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/exposure"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/portset"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const exposureHelp = `Show what can reach each service and what it can reach, under all policies and modes.

Without an argument, it prints one line for each service, the most open first and those that do not run last. For one
service, it lists its clients and servers. --details adds each permission with the rule that grants it:

  used      observed calls need it
  decided   it was answered, allowed in review or inferred, or it expires
  implicit  it needs no rule: the workload's node, and DNS
  excess    it is allowed, but was never used; to remove it, run "bulkhead protect"

With --since, it reads the recorded history instead: when each service was open, which changes allowed more, and who
got in because of that. --details lists all periods and all clients.

With -f, it needs no daemon. It reads policies and workloads from the files and traffic from --flows, and assumes
mode enforce. With --fail-on-excess, the exit code is 1 if a service has excess or the traffic is incomplete.`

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
	cmd.Flags().BoolVar(&f.fail, "fail-on-excess", false, "exit with 1 if a service has excess")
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
			x, err := exposure.Of(in, r)
			a.Sanitize(&x)
			return x, err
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

	err = a.Print(x, func() {
		a.printExposure(ctx, x, request.Details)
		if len(f.paths) == 0 {
			a.printNextSteps(x.Services, request.Details)
		}
	})
	return cmp.Or(err, cli.ExitIf(f.fail && (slices.ContainsFunc(x.Services, hasExcess) || len(x.Incomplete) > 0), cli.ExitError))
}

func hasExcess(s api.ServiceExposure) bool { return s.Excess > 0 }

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

func (a *app) printExposure(ctx context.Context, x api.Exposure, isNamed bool) {
	if isNamed && len(x.Services) == 1 {
		a.printService(x.Services[0])
	} else {
		a.printServices(x.Services)
	}

	fmt.Fprintln(a.Out)
	for _, limit := range slices.Concat(x.Limits, exposure.ServiceLimits(x.Services, a.Show)) {
		a.Stdout().Item("note: ", "%s", limit)
	}
	restricted := slices.DeleteFunc(slices.Clone(x.Services), func(s api.ServiceExposure) bool { return s.Lookups == nil })
	if names := cli.Names(restricted, func(s api.ServiceExposure) string { return a.Show(s.Service) }); len(names) > 0 {
		a.Stdout().Item("note: ", "the lookups of %s are restricted, so calls to other names fail", count.List(names, 5))
	}
	all := cli.Names(x.Services, func(s api.ServiceExposure) string { return s.Service })
	if stopped := a.ShowAll(a.StoppedServices(ctx, all)); len(stopped) > 0 {
		a.Stdout().Item("note: ", "nothing runs for %s; a service that is gone for good counts until you forget it: %s",
			count.List(stopped, 5), command.ForgetFlows(stopped[0]))
	}
	for _, gap := range x.Incomplete {
		a.Stdout().Warning("incomplete: ", "%s", terminal.Message(gap))
	}
	if !a.Brief() {
		a.Stdout().Prose("%s", exposure.Summary(x.Pairs, slices.ContainsFunc(x.Services, hasExcess)))
	}
}

// printNextSteps prints the command that removes the excess, or else the optional steps of "protect".
func (a *app) printNextSteps(list []api.ServiceExposure, isNamed bool) {
	next := command.Protect().In(a.Namespace())
	if isNamed {
		next = command.Protect(cli.Names(list, func(s api.ServiceExposure) string { return s.Service })...)
	} else if a.Namespace() == "" {
		next = next.Flag("-A")
	}

	if slices.ContainsFunc(list, hasExcess) {
		a.Stdout().Prose("To allow only what is used: %s", next)
		return
	}
	if slices.ContainsFunc(list, func(s api.ServiceExposure) bool { return s.Lookups == nil }) {
		a.Stdout().Prose("To restrict DNS: %s", next.Flag("--lookups"))
	}
	if slices.ContainsFunc(list, func(s api.ServiceExposure) bool { return s.OpenToNode }) {
		a.Stdout().Prose("To restrict calls from the node: %s", next.Flag("--close-node"))
	}
	if !isNamed {
		a.Stdout().Prose("To cover services that you add later, if you have not yet: %s", next.Flag("--close"))
	}
}

// printServices prints a line for each service.
func (a *app) printServices(list []api.ServiceExposure) {
	unused := len(slices.DeleteFunc(slices.Clone(list), func(s api.ServiceExposure) bool { return !hasExcess(s) }))
	if unused == 0 {
		a.Stdout().Prose("No service allows more than it uses, or than you chose to allow.")
	} else {
		a.Stdout().Prose("%d of %s calls that were never used.", unused, cli.Plural(len(list), "service allows", "services allow"))
	}
	var rows [][]string
	for _, s := range list {
		clients, servers := strconv.Itoa(s.Ingress.Services), strconv.Itoa(s.Egress.Services)
		rows = append(rows, []string{s.Service, s.Mode, clients, servers, strconv.Itoa(s.Excess), a.worstText(s.Worst)})
	}
	a.Table("SERVICE MODE CLIENTS SERVERS UNUSED WIDEST", rows)
}

// printService prints what the policies of both ends allow, and then the permissions of the service's own end.
func (a *app) printService(s api.ServiceExposure) {
	out := a.Stdout()
	list := func(e api.EndExposure) string {
		names := cli.Names(e.Peers, func(r api.Reach) string { return a.Show(r.Service) + " (" + r.Ports + ")" })
		return cmp.Or(count.List(names, 20), "no other service")
	}
	out.Prose("%s can be called by %s.", a.Show(s.Service), list(s.Ingress))
	if hosts := outsideHosts(s.Permissions, policy.Ingress); hosts != "" {
		out.Prose("From outside, it can be called by %s.", hosts)
	}
	if len(s.NodeClients) > 0 {
		out.Prose("On the host network, %s can do what the node can.", count.List(a.ShowAll(s.NodeClients), 20))
	}
	out.Prose("It can call %s.", list(s.Egress))
	if hosts := outsideHosts(s.Permissions, policy.Egress); hosts != "" {
		out.Prose("Outside, it can call %s.", hosts)
	}
	if s.Lookups != nil {
		out.Prose("It can look up %s.", cmp.Or(count.List(s.Lookups.Names, 20), "no outside name"))
	}

	var rows [][]string
	for _, p := range s.Permissions {
		if a.Brief() && p.Class == api.ClassExcess {
			out.Item("Allowed, but never used: ", "%s", a.worstText(&p))
		}
		rows = append(rows, []string{p.Class, a.peerOf(&p), p.Ports, cmp.Or(p.Rule, "-"), cmp.Or(p.Reason, "-")})
	}
	if !a.Brief() {
		fmt.Fprintln(a.Out)
		a.Table("CLASS PEER PORTS RULE REASON", rows)
	}
}

func (a *app) peerOf(p *api.Permission) string {
	peer, except := a.ShowPeer(p.Peer, p.Except, p.Display)
	peer = cli.PeerName(peer)
	text := "to " + peer
	if p.Direction == policy.Ingress.String() {
		text = "from " + peer
	}
	if len(p.Except) > 0 {
		text += " except " + count.List(except, 3)
	}
	if p.Workload != "" {
		text += ", for " + p.Workload
	}
	return text
}

func (a *app) worstText(p *api.Permission) string {
	if p == nil {
		return "-"
	}
	calls := "calls " + a.peerOf(p) + " on " + p.Ports
	if p.Ports == portset.All.Text() {
		calls = "all calls " + a.peerOf(p)
	}
	return calls + " (" + cmp.Or(p.Rule, p.Reason) + ")"
}
