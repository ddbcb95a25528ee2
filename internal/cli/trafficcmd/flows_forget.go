package trafficcmd

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

func (a *app) flowsForget() *cobra.Command {
	var req api.ForgetRequest
	var yes bool
	cmd := &cobra.Command{
		Use:   "forget SERVICE | --namespace NAMESPACE",
		Short: "Remove the learned calls of a service or namespace",
		Long: `Remove the learned calls from and to a service, namespace or Compose project, with their review decisions, on all nodes.

A service that does not run is gone afterwards: exposure, totals and the map omit it, and rules that name it count
as unused. Policies do not change, but "bulkhead policy generate" no longer keeps those rules. Calls that are still in
use are learned again. To keep a copy, run "bulkhead flows export" first.

The history is evidence, so it stays: "bulkhead flows" lists the calls until they expire.`,
		Example:           "  bulkhead flows forget shop/old-cart\n  bulkhead flows forget --namespace preview-1234 --yes",
		Args:              cli.ArgCount("at most one: SERVICE", 0, 1),
		ValidArgsFunction: a.OneOf(a.ServiceNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch namespace := a.NamespaceFlag(); {
			case len(args) == 0 && len(a.ProjectServices()) > 0:
				return a.forgetProject(cmd.Context(), a.ProjectServices(), yes)
			case len(args) == 0 && namespace != "":
				req.Namespace = namespace
			case len(args) == 0:
				return cli.Usage(cmd, "specify either a service or --namespace")
			default:
				m, err := a.FindServices(cmd.Context(), args[0])
				if err != nil {
					return err
				}
				e, err := m.One()
				if err != nil {
					return err
				}
				req.Service = e.Service.String()
			}
			return a.forgetEdges(cmd.Context(), req, yes)
		},
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "do not prompt for confirmation")
	return cmd
}

// forgetEdges removes edges. Unless yes is set, it first counts them in a dry run and asks for confirmation.
func (a *app) forgetEdges(ctx context.Context, req api.ForgetRequest, yes bool) error {
	req.DryRun = !yes
	r, err := a.Client().ForgetEdges(ctx, req)
	if err != nil {
		return err
	}
	if req.DryRun {
		if err := a.Confirm("this removes " + learnedEdges(r)); err != nil {
			return err
		}
		return a.forgetEdges(ctx, req, true)
	}
	return a.printForgotten(r)
}

// forgetProject forgets the services of a project one by one, because the daemon selects edges by service or namespace.
func (a *app) forgetProject(ctx context.Context, services []string, yes bool) error {
	if !yes {
		if err := a.Confirm("this removes the learned calls of " + strings.Join(cli.Names(a.ShowAll(services), quote.Text), ", ")); err != nil {
			return err
		}
	}
	var total api.ForgetResult
	for _, service := range services {
		r, err := a.Client().ForgetEdges(ctx, api.ForgetRequest{Service: service})
		if err != nil && !api.HasCode(err, api.NotFound) { // NotFound means that its edges were removed with those of its peers
			return err
		}
		total.Edges += r.Edges
	}
	return a.printForgotten(total)
}

func (a *app) printForgotten(r api.ForgetResult) error {
	return a.Print(r, func() { fmt.Fprintln(a.Out, "removed", learnedEdges(r)) })
}

func learnedEdges(r api.ForgetResult) string {
	return cli.Plural(r.Edges, "learned call", "learned calls")
}
