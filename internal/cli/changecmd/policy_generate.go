package changecmd

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/patch"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/folder"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

var policyFormats = []string{"native", "networkpolicy"}

// generateOptions are the flags of `policy generate`.
type generateOptions struct {
	namespace, service, format, dir, evidence string
	openSilent, observedOnly                  bool
	answers                                   []string
}

func (a *app) policyGenerate() *cobra.Command {
	var g generateOptions
	cmd := &cobra.Command{
		Use:   "generate",
		Short: "Generate least-privilege policies from recorded connections",
		Long: `Generate least-privilege policies from recorded connections. A service with no observed egress has all egress
denied, and likewise for ingress. The final summary lists these services and how long they were observed.
Use --open-silent to leave such directions unrestricted.

The summary also lists rules that are wider than the observed traffic, and questions such as who may call a
published port. Until --answer decides one, only the observed connections are allowed. The policy records the
answer, and later runs read it from the active policies and from the files of --out.

A policy keeps the rules of the active policy that it replaces, except for denied calls and forgotten services.
--answer wide:SERVICE=narrow removes the rules that the evidence does not need.

--with-evidence also generates tests for "bulkhead policy test". They fail if an edit denies an observed
connection, or gives a service any new permission. A warning names each connection without a test.
With --out, the tests are written to FOLDER/tests/evidence.policytest, and the workloads to inventory.policytest;
kubectl, Argo CD and Flux skip these names. A folder that has tests/evidence.yaml keeps its names.
--with-evidence=FILE writes FILE and inventory.json instead.
Without --out, the tests are printed after the policies.`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.generate(cmd, &g) },
	}
	f := cmd.Flags()
	f.StringVar(&g.service, "service", "", "only this service")
	f.StringVar(&g.format, "format", "native", "native, or networkpolicy for networking.k8s.io/v1 NetworkPolicy")
	f.BoolVar(&g.openSilent, "open-silent", false, "do not restrict a direction in which a service had no traffic")
	f.BoolVar(&g.observedOnly, "observed-only", false, "write nothing wider than the observed traffic")
	f.StringSliceVar(&g.answers, "answer", nil, "answer a question: QUESTION=CHOICE")
	a.OutFlag(cmd, &g.dir, "write one file per policy to this directory (default: stdout)")
	f.StringVar(&g.evidence, "with-evidence", "", "also generate policy tests from the observed traffic")
	f.Lookup("with-evidence").NoOptDefVal = besidePolicies
	cmd.MarkFlagsMutuallyExclusive("observed-only", "answer")
	cli.Complete(cmd, "format", policyFormats...)
	a.CompleteServices(cmd, "service")
	return cmd
}

func (a *app) generate(cmd *cobra.Command, g *generateOptions) error {
	service := g.service
	switch g.format {
	case "native":
	case "networkpolicy", "kubernetes":
		g.format = "kubernetes" // its name in the API
	default:
		return cli.Usage(cmd, "format %q: want native or networkpolicy", g.format)
	}
	if service == "" { // as everywhere, the namespace of a name outranks --namespace
		g.namespace = a.Namespace()
	}
	if err := a.CheckNamespace(cmd.Context(), g.namespace); err != nil {
		return err
	}
	service, err := a.SelectService(cmd.Context(), service)
	if err != nil {
		return err
	}
	given, err := a.Answers(cmd.Context(), g.answers)
	if err != nil {
		return err
	}
	answers, err := proposal.Parse(given)
	if err != nil {
		return cli.Usage(cmd, "--answer %v", err)
	}
	text, err := a.propose(cmd.Context(), g, service, answers)
	if err != nil {
		return err
	}

	output := func() error {
		if err := a.withdrawRefused(cmd.Context(), g.dir); err != nil {
			return err
		}
		return a.outputGenerated(cmd.Context(), g, service, text)
	}
	if g.dir == "" {
		return output()
	}
	if a.Backend != nil { // a controller is about to get these files, and often the Namespace with them
		namespace, _, _ := strings.Cut(cmp.Or(service, g.namespace), "/")
		a.warn(a.Backend.ClaimModes(cmd.Context(), namespace))
	}
	return a.WriteFolder(g.dir, output)
}

// withdrawRefused removes the rules for refused calls from a directory, before generated policies put them into effect.
// Without one, it warns of those in the active policies.
func (a *app) withdrawRefused(ctx context.Context, dir string) error {
	review, err := a.RawClient().Review(ctx)
	if api.HasCode(err, api.NotFound) || api.HasCode(err, api.Denied) { // generating does not require this route
		return nil
	}
	if err != nil {
		return err
	}
	p, err := a.Withdrawal(ctx, review.Held, nil, dir)
	if err != nil || len(p.Edits) == 0 {
		return err
	}

	var undeniable []api.Connection
	if dir == "" {
		undeniable, _ = patch.TryDenials(ctx, a.Patch, p.Calls)
	}
	for _, c := range p.Calls {
		call := command.Call{Client: c.Client, Server: c.Server, Protocol: c.Protocol, Port: c.Port}.Shown(a.ShowService)
		text := fmt.Sprintf("%s → %s %s", quote.Text(call.Client), quote.Text(call.Server), cli.PortOf(c.Protocol, c.Port))
		switch {
		case dir != "":
			fmt.Fprintf(a.Out, "removing the rules for %s, which you refused\n", text)
		case slices.Contains(undeniable, c):
			a.Warn("an active policy would still allow a call that you refused: %s; the next protect removes its rule", text)
		default:
			a.Warn("an active policy would still allow a call that you refused; to remove it: %s", command.Deny(call))
		}
	}
	if dir == "" {
		return nil
	}
	paths, err := folder.Write(dir, p.Edits)
	folder.PrintWritten(a.Out, paths)
	return err
}

// outputGenerated prints or writes generated policies, and their tests if the options ask for them.
func (a *app) outputGenerated(ctx context.Context, g *generateOptions, service, text string) error {
	if g.evidence == "" {
		return a.outputPolicies(g.dir, text)
	}
	together := g.dir == "" && g.evidence == besidePolicies
	if !together {
		if err := a.outputPolicies(g.dir, text); err != nil {
			return err
		}
	}
	tests, workloads, err := a.evidence(ctx, g, service, text)
	if err != nil {
		return err
	}
	if together {
		return a.printPolicies(strings.TrimSuffix(text, "\n") + "\n---\n" + string(tests))
	}
	return a.Aside(func() error { return a.writeEvidence(g.evidence, g.dir, tests, workloads) })
}

// propose returns the generated policies as YAML, and warns of the required questions that have no answer.
func (a *app) propose(ctx context.Context, g *generateOptions, service string, given proposal.Answers) (string, error) {
	answers := proposal.Answers{}
	if g.dir != "" {
		names, err := folder.NewFileNames(g.dir)
		if err != nil {
			return "", err
		}
		answers = proposal.Recorded(names.Policies...)
	}
	maps.Copy(answers, given)
	p, err := a.Client().Propose(ctx, api.ProposalRequest{
		Namespace: g.namespace, Service: service, Format: g.format, OpenSilent: g.openSilent, ObservedOnly: g.observedOnly,
		Answers: answers,
	})
	if api.HasCode(err, api.NotFound) && len(answers) == 0 { // a daemon before v0.5.0
		return a.Client().GenerateWith(ctx, api.GenerateRequest{
			Namespace: g.namespace, Service: service, Format: g.format, OpenSilent: g.openSilent, ObservedOnly: g.observedOnly,
		})
	}
	if err != nil {
		return "", err
	}
	unasked, err := given.Check(p.Questions, a.ShowService)
	for _, id := range unasked {
		a.Warn("the answer to %s has no effect: there is no such question", quote.Text(proposal.ShownID(id, a.ShowService)))
	}
	if err != nil || g.dir != "" { // with --out, the printed summary has the open questions
		return p.YAML, err
	}
	for _, q := range p.Questions {
		if q.Open() && q.Required {
			q.ID = proposal.ShownID(q.ID, a.ShowService)
			a.Warn("%s", proposal.Pending(q, p.Questions))
		}
	}
	return p.YAML, nil
}
