package changecmd

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// handover is the output of `policy handover`.
type handover struct {
	Namespace string             `json:"namespace,omitempty"` // empty for all
	Calls     []api.StrandedCall `json:"calls"`
	Policies  []map[string]any   `json:"policies"`            // the missing NetworkPolicies
	Obstacles []string           `json:"obstacles,omitempty"` // other reasons for which calls may fail
}

// ruleRemarks explains the values of [api.StrandedCall.Rule] that need a review.
var ruleRemarks = map[string]string{
	api.RuleWider: "; its new rule is wider than the active one, or has addresses that may change",
	api.RuleNone:  "; it gets no rule, because a NetworkPolicy cannot express its protocol or select its pods",
}

func (a *app) policyHandover() *cobra.Command {
	return &cobra.Command{
		Use:   "handover",
		Short: "Print the NetworkPolicies that learned calls need without Bulkhead",
		Long: `List the learned calls that your NetworkPolicies would deny without Bulkhead's own kinds and its built-in rule for
DNS, and print new NetworkPolicies that allow them. Run it before you remove Bulkhead, or start another engine.

The list goes to stderr and the policies to stdout. The command changes nothing, and skips the calls that are
blocked today. A NetworkPolicy has no DNS names, so the rule for one allows its port on the whole internet. Nodes,
the API server and named networks become their present addresses. The list marks such rules.

A call that passes only because of a mode gets no rule; allow or deny it first.

Exits with 1 if a call would be denied, or the check is incomplete.`,
		Example: "  kubectl bulkhead policy handover -A > missing.yaml\n  kubectl apply -f missing.yaml",
		Args:    cli.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return a.handOver(cmd) },
	}
}

func (a *app) handOver(cmd *cobra.Command) error {
	if a.Backend == nil {
		return cli.Usage(cmd, "policy handover needs a Kubernetes cluster; run it as: kubectl bulkhead policy handover")
	}
	if err := a.CheckNamespace(cmd.Context(), a.Namespace()); err != nil {
		return err
	}
	p, err := a.Patch(cmd.Context(), api.PatchRequest{Handover: cmp.Or(a.Namespace(), "*")})
	if err != nil {
		return err
	}
	return a.reportHandover(p)
}

// reportHandover prints the answer to a handover, and returns the exit code.
func (a *app) reportHandover(p api.Patch) (err error) {
	var documents []string
	for _, e := range p.Edits {
		documents = append(documents, e.After)
	}
	text := strings.Join(documents, "---\n")
	out := handover{Namespace: a.Namespace(), Calls: append([]api.StrandedCall{}, p.Stranded...), Obstacles: p.Obstacles}
	if out.Policies, err = decodeDocuments(text); err != nil {
		return err
	}

	if a.PrintsText() {
		printHandover(a.Err, out)
		err = a.printPolicies(text)
	} else {
		err = a.Print(out, nil)
	}
	return cmp.Or(err, cli.ExitIf(len(out.Calls)+len(out.Obstacles) > 0, cli.ExitError))
}

func printHandover(w io.Writer, h handover) {
	for _, c := range h.Calls {
		line := fmt.Sprintf("%s → %s %s would be denied at %s", c.Client, c.Server, cli.PortOf(c.Protocol, c.Port), c.Service)
		fmt.Fprintln(w, quote.Text(line)+ruleRemarks[c.Rule])
	}
	for _, text := range h.Obstacles {
		fmt.Fprintln(w, quote.Text(text))
	}

	scope := "all namespaces"
	if h.Namespace != "" {
		scope = "the namespace " + h.Namespace
	}
	switch {
	case len(h.Policies) > 0:
		fmt.Fprintf(w, "Review and apply %s for %s, and then repeat this check.\n",
			cli.Plural(len(h.Policies), "new NetworkPolicy", "new NetworkPolicies"), scope)
	case len(h.Calls)+len(h.Obstacles) == 0:
		fmt.Fprintf(w, "The NetworkPolicies of %s allow every learned call that passes today.\n", scope)
	}
}
