package policycmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/syncorder"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy/simulate"
)

// simulation is the output of `policy simulate`.
type simulation struct {
	// The edges are evaluated as if every service were in mode enforce.
	Breaks  []cli.Edge   `json:"breaks"`
	Opens   []cli.Edge   `json:"opens"`
	Unused  []unusedRule `json:"unused"`  // rules that no seen edge needs
	Allowed int          `json:"allowed"` // edges that stay allowed; only with --flows
	Denied  int          `json:"denied"`  // edges that stay denied; only with --flows
	Unknown []cli.Edge   `json:"unknown"` // edges that are not evaluated, because one end no longer exists

	// These are as in [api.Preview].
	Effect     *api.Effect `json:"effect,omitempty"`
	Opened     []string    `json:"opened,omitempty"`
	Warnings   []string    `json:"warnings,omitempty"`
	Risks      []string    `json:"risks,omitempty"`
	Incomplete []string    `json:"incomplete,omitempty"`

	Gaps []syncorder.Gap `json:"gaps,omitempty"` // between the writes of a deployment tool

	Release *checkedRelease `json:"release,omitempty"`

	releaseOnly bool              // no policies were previewed
	empty       bool              // the files have nothing to check
	findings    []api.LintFinding // among the warnings
}

type unusedRule struct {
	Policy string `json:"policy,omitempty"`
	Rule   string `json:"rule"`
	Source string `json:"source,omitempty"`
	Action string `json:"action,omitempty"`
}

// simulateOptions are the flags of `policy simulate`.
type simulateOptions struct {
	paths, inForce []string
	flows, out     string
	answers        []string
	only, strict   bool

	inForceFiles []api.File // the content of inForce; see readRelease
}

func (a *app) policySimulate() *cobra.Command {
	var o simulateOptions
	cmd := &cobra.Command{
		Use:   "simulate -f FILE",
		Short: "Check proposed policies, or a release, before they are applied",
		Long: `Evaluate proposed policies against recorded connections, as if every service were in enforce mode. The output
lists the calls that would break (be denied), those that would open (be newly allowed), unused rules, and risks:
traffic that was never seen, is likely to occur, and would be denied.

By default, the daemon adds the files to the active policies, replacing those with the same name. Use --only
to ignore previously applied policies.

If the files are a release, such as a Compose file or the output of "helm template", the output lists
the declared calls and routes that would be denied, the workloads that would lose their policy or be open, hints
that need your decision, and unknowns that could not be checked. --out writes the missing rules, but none for a
hint. With --in-force, no daemon is needed.

With --flows, no daemon is needed either. FILE is the output of "bulkhead graph -o json" or "bulkhead flows -o json",
and -f provides the policies and the inventory (see "bulkhead policy verdicts"). Recorded calls are assumed to
be allowed today, unless you pass the current policies with --in-force.

Exits with 1 if a call would break, a workload would lose its policy, a new one could neither call nor be called,
or the preview is incomplete. With --strict, so does every unknown, and a gap between the writes of Argo CD,
Flux or Helm.`,
		Example: `  bulkhead policy simulate -f policies/
  helm template shop ./chart | bulkhead policy simulate -n shop -f - --out policies
  docker compose config | bulkhead policy simulate -f - --in-force policies
  bulkhead policy simulate -f policies/ -f cluster.yaml --flows graph.json --only`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.simulate(cmd, &o) },
	}
	a.RequiredFilesFlag(cmd, &o.paths)
	f := cmd.Flags()
	f.StringVar(&o.flows, "flows", "", "file of recorded calls or flows to use instead of the daemon; - for stdin")
	f.StringSliceVar(&o.inForce, "in-force", nil, "file or directory of the currently active policies, to use instead of the daemon")
	f.BoolVar(&o.only, "only", false, "evaluate only the files and ignore previously applied policies")
	a.OutFlag(cmd, &o.out, "add the rules that a release lacks to the policy files in this directory")
	f.BoolVar(&o.strict, "strict", false, "exit with 1 if anything could not be checked")
	f.StringSliceVar(&o.answers, "answer", nil, "answer a question about a release: QUESTION=CHOICE")
	return cmd
}

func (a *app) simulate(cmd *cobra.Command, o *simulateOptions) (err error) {
	var out simulation
	switch {
	case o.only && len(o.inForce) > 0:
		return cli.Usage(cmd, "--only cannot be combined with --in-force")
	case o.flows != "" && o.out != "":
		return cli.Usage(cmd, "--out cannot be combined with --flows")
	case o.flows != "":
		out, err = a.simulateRecorded(cmd.Context(), o.paths, o.inForce, o.flows)
	default:
		out, err = a.simulateFiles(cmd.Context(), o)
	}
	if err != nil {
		return err
	}
	unasked := o.answers // only a release has questions
	if out.Release != nil {
		unasked = out.Release.Unasked
	}
	for _, answer := range unasked {
		a.Warn("the answer %s has no effect: there is no such question", quote.Text(answer))
	}

	releaseFails := out.Release != nil && (out.Release.Fails() || out.Release.Stale)
	hasUnknowns := len(out.Unknown) > 0 || out.Release != nil && len(out.Release.Unknowns) > 0
	hasGaps := slices.ContainsFunc(out.Gaps, func(g syncorder.Gap) bool { return !g.Assumed })
	fails := len(out.Breaks)+len(out.Incomplete) > 0 || releaseFails || o.strict && (hasUnknowns || hasGaps)
	a.Sanitize(&out)
	if err := a.Print(out, func() { a.printSimulation(out) }); err != nil {
		return err
	}
	if out.empty && out.Release != nil { // its unknowns say what was skipped
		a.warnEmpty(o)
	}
	return cli.ExitIf(fails, cli.ExitError)
}

// simulateLive requests a preview from the daemon.
func (a *app) simulateLive(ctx context.Context, files []api.File, only bool) (simulation, error) {
	request := api.ApplyRequest{Files: files, Prune: only, Kubernetes: only && a.Kube != nil}
	p, err := a.Client().Preview(ctx, request)
	if err != nil {
		return simulation{}, err
	}
	p.Warnings = append(p.Warnings, impact.AlsoWarning(impact.Unintended(request, p), a.Show)...)

	out := newSimulation(p, simulate.Report{})
	for _, r := range slices.Concat(p.Breaks, p.Denies) { // as if everything were enforced
		out.Breaks = append(out.Breaks, cli.EdgeOfRow(&r))
	}
	for _, r := range p.Opens {
		out.Opens = append(out.Opens, cli.EdgeOfRow(&r))
	}
	for _, e := range p.Unknown {
		out.Unknown = append(out.Unknown, cli.EdgeOfRow(&api.PreviewRow{Edge: e}))
	}
	for _, rule := range p.Unused {
		out.Unused = append(out.Unused, unusedRule{Rule: rule})
	}
	out.Gaps = a.liveGaps(ctx, files, only)
	return out, nil
}

// newSimulation combines the caveats of a preview with the edges and rules of a report.
func newSimulation(p api.Preview, r simulate.Report) simulation {
	out := simulation{
		Breaks: []cli.Edge{}, Opens: []cli.Edge{}, Unused: []unusedRule{}, Unknown: []cli.Edge{},
		Allowed: r.Allowed, Denied: r.Denied,
		Effect: p.Effect, Opened: p.Opened, Warnings: p.Warnings, Risks: p.Risks, Incomplete: p.Incomplete,
		findings: p.Findings,
	}
	for i := range r.Breaks {
		out.Breaks = append(out.Breaks, newSimulatedEdge(&r.Breaks[i]))
	}
	for i := range r.Opens {
		out.Opens = append(out.Opens, newSimulatedEdge(&r.Opens[i]))
	}
	for i := range r.Unknown {
		e := newSimulatedEdge(&simulate.Change{Edge: r.Unknown[i]})
		e.Side = "" // the edge was not evaluated, so neither end decides
		out.Unknown = append(out.Unknown, e)
	}
	for _, u := range r.Unused() {
		out.Unused = append(out.Unused, unusedRule{Policy: u.Policy.String(), Rule: u.Rule, Source: u.Source, Action: u.Action.String()})
	}
	return out
}

func newSimulatedEdge(c *simulate.Change) cli.Edge {
	return cli.Edge{
		Client: c.Client, Server: c.Server, Protocol: c.Protocol.String(), Port: c.Port, Count: c.Count, Denied: c.Denied,
		Names: c.Names, First: c.First, Last: c.Last, Side: c.Side.String(), Rule: c.Rule, Reason: c.Reason,
	}
}

func (a *app) printSimulation(s simulation) {
	if s.empty { // totals of zero would look like a pass
		if s.Release != nil {
			a.printCalls(s.Release, false)
			a.printReleaseFindings(s.Release, false)
		}
		return
	}
	if s.Release != nil && s.Release.isLong() {
		a.printReleaseSummary(s.Release)
	}
	a.printOrder(s.Gaps)
	if !s.releaseOnly {
		a.printEdges(s)
	}
	if s.Release != nil {
		a.printRelease(s.Release)
	}
}

func (a *app) printEdges(s simulation) {
	totals := cli.Plural(len(s.Breaks), "observed call", "observed calls") + " would break, " +
		cli.Plural(len(s.Opens), "observed call", "observed calls") + " would open"
	if s.Allowed+s.Denied > 0 {
		totals += fmt.Sprintf(", %d stay allowed, %d stay denied", s.Allowed, s.Denied)
	}
	if len(s.Breaks)+len(s.Opens) > cli.LongReport {
		a.Stdout().Prose("%s", totals)
		fmt.Fprintln(a.Out)
	}

	v := a.View(a.Out)
	cli.PrintEffect(v, s.Effect, cli.Proposed)
	cli.PrintEdges(v, "breaks", s.Breaks)
	cli.PrintEdges(v, "opens", s.Opens)
	for _, e := range s.Unknown {
		e.Reason = "one of its endpoints no longer exists"
		cli.PrintEdge(v, "unknown", e)
	}
	for _, u := range s.Unused {
		where := ""
		if u.Source != "" {
			where = fmt.Sprintf(" (%s, %s)", u.Action, u.Source)
		}
		a.Stdout().Item("unused  ", "%s%s: no observed connection needs it", u.Rule, where)
	}
	cli.PrintWarnings(v, s.Warnings)
	cli.PrintCaveats(v, s.Risks, s.Incomplete)
	v.Prose("%s%s", totals, cli.CaveatSummary(s.Risks, s.Incomplete))
}
