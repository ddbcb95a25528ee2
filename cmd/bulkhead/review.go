package main

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/quote"
)

func (a *app) review() *cobra.Command {
	var service string
	var all bool
	cmd := a.Listing(&cobra.Command{
		Use:   "review",
		Short: "List connections seen while learning that wait for your decision",
		Long: `List connections seen while learning that wait for your decision.

An attack that happens while Bulkhead learns must not become policy. Connections that look like one are
held: "policy generate" leaves them out until you accept them, and so does everything made of it.`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			r, err := a.Client().Review(cmd.Context())
			if err != nil {
				return err
			}
			about := func(client string) bool { return service == "" || client == cli.Qualified(service) }
			r.Held = slices.DeleteFunc(r.Held, func(e api.HeldEdge) bool { return !all && e.State != "held" || !about(e.Client) })
			r.Probes = slices.DeleteFunc(r.Probes, func(p api.Probe) bool { return !about(p.Service) })
			r.Grants = slices.DeleteFunc(r.Grants, func(g api.Grant) bool { return !about(g.Service) })
			if service != "" && len(r.Held)+len(r.Probes) == 0 {
				if err := a.knows(cmd.Context(), cli.Qualified(service)); err != nil {
					return err
				}
			}
			name := func(e api.HeldEdge) string { return edgeArgs(e.Client, e.Server, e.Protocol, e.Port) }
			return cli.PrintList(a.Env, r, r.Held, name, func() error { return a.printReview(r) })
		},
	})
	cmd.Flags().StringVar(&service, "service", "", "only what this service did")
	cmd.Flags().BoolVar(&all, "all", false, "also those that were accepted or refused before")
	a.completeServices(cmd, "service")
	cmd.AddCommand(a.decide("accept", "Let held connections become policy"), a.decide("refuse", "Keep held connections out of policy for good"))
	return cmd
}

func (a *app) printReview(r api.Review) error {
	waits := 0
	for _, e := range r.Held {
		fmt.Fprintf(a.Out, "%s → %s  x%d, first %s ago", quote.Text(e.Client), quote.Text(heldServer(e)+" "+spokenAt(e.Protocol, e.Port, e.AppProtocol)), e.Count, cli.Age(e.First))
		if len(e.Clients) > 0 {
			fmt.Fprintf(a.Out, ", by %s", quote.Text(e.Clients[0]))
		}
		if e.State == "held" {
			waits++
		} else {
			fmt.Fprintf(a.Out, ", %s by %s", e.State, quote.Text(e.By))
		}
		fmt.Fprintf(a.Out, "\n  %s\n", quote.Text(e.Reason))
		if e.Process != nil {
			fmt.Fprintf(a.Out, "  process: %s\n", quote.Text(processText(e.Process)))
		}
	}
	for _, p := range r.Probes {
		fmt.Fprintf(a.Out, "%s tried %d ports at which nobody listens, first of %s, %s ago\n", quote.Text(p.Workload), p.Ports, quote.Text(p.Server), cli.Age(p.First))
	}
	if a.printGrants(r.Grants) > 0 && waits == 0 {
		return nil
	}
	if waits == 0 {
		_, err := fmt.Fprintln(a.Out, "nothing waits for a decision")
		return err
	}
	_, err := fmt.Fprintf(a.Out, "%s held for your decision, and in no generated policy\nnext: bulkhead review accept|refuse CLIENT [SERVER PROTOCOL/PORT]\n", cli.Plural(waits, "connection is", "connections are"))
	return err
}

func heldServer(e api.HeldEdge) string {
	if len(e.Names) > 0 && e.Names[0] != e.Server {
		return e.Server + " (" + e.Names[0] + ")"
	}
	return e.Server
}

func (a *app) decide(decision, short string) *cobra.Command {
	return &cobra.Command{
		Use:               decision + " CLIENT [SERVER PROTOCOL/PORT]",
		Short:             short,
		Long:              short + ": one, or all of a client.",
		Example:           fmt.Sprintf("  bulkhead review %s shop/web shop/db TCP/5432\n  bulkhead review %s shop/web", decision, decision),
		ValidArgsFunction: a.twoEnds,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 || len(args) == 3 {
				return nil
			}
			return cli.Usage(cmd, "%s: %s given, want CLIENT, or CLIENT SERVER PROTOCOL/PORT", cmd.CommandPath(), cli.Plural(len(args), "argument", "arguments"))
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			req := api.ReviewRequest{Decision: decision, Client: cli.Endpoint(args[0])}
			if len(args) == 3 {
				p, err := parsePort(args[2])
				if err == nil && p.PortName != "" {
					err = fmt.Errorf("port %q: want its number, as bulkhead review shows it", args[2])
				}
				if err != nil {
					return cli.Usage(cmd, "%v", err)
				}
				req.Server, req.Protocol, req.Port = cli.Endpoint(args[1]), p.Protocol, p.Port
			}
			r, err := a.Client().Decide(cmd.Context(), req)
			if err != nil {
				return err
			}
			return a.Print(r, func() error {
				for _, e := range r.Held {
					fmt.Fprintf(a.Out, "%s  %s → %s\n", e.State, quote.Text(e.Client), quote.Text(heldServer(e)+" "+cli.PortOf(e.Protocol, e.Port)))
				}
				return nil
			})
		},
	}
}
