package trafficcmd

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

func (a *app) review() *cobra.Command {
	var service string
	var all bool
	cmd := a.Listing(&cobra.Command{
		Use:   "review",
		Short: "List suspicious learned connections that need review",
		Long: `List suspicious learned connections that need review.

An attack must not become policy. Suspicious connections are therefore held for review, and "bulkhead policy generate"
omits them until you allow them. So are connections that passed although no lasting rule allows them: in mode learn,
under the emergency switch, or by a rule that expires.

Lines that begin with "alerted" or "denied" are connections or DNS lookups that policy denies; mode alert let the former
pass. Lines that begin with "unseen" are dependencies that a manifest declares and that were never observed. To allow
one of these, run "bulkhead allow" with its client, server and port.`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			r, err := a.Client().Review(cmd.Context())
			if err != nil {
				return err
			}
			selected, err := a.SelectServices(cmd.Context(), service)
			if err != nil {
				return err
			}
			keepServices(&r, selected)
			if !all {
				r.Held = slices.DeleteFunc(r.Held, func(e api.HeldEdge) bool { return e.State != "held" })
				r.Denied = slices.DeleteFunc(r.Denied, func(e api.HeldEdge) bool { return e.Futile || e.Acknowledged })
				r.Lookups = slices.DeleteFunc(r.Lookups, func(l api.DeniedLookup) bool { return l.Acknowledged })
			}
			name := func(e api.HeldEdge) string { return edgeArgs(e.Client, e.Server, e.Protocol, e.Port) }
			return cli.PrintList(a.Env, r, r.Held, name, func() { a.printReview(r) })
		},
	})
	cmd.Flags().StringVar(&service, "service", "", "only connections from this service")
	cmd.Flags().BoolVar(&all, "all", false, "include decided connections, and denied ones that are acknowledged or would reach no server")
	a.CompleteServices(cmd, "service")
	cmd.AddCommand(
		a.decide("accept", "Include held connections in generated policies"),
		a.decide("refuse", "Exclude held connections from generated policies"),
	)
	return cmd
}

// keepServices removes the entries of a review that do not concern the selected services.
func keepServices(r *api.Review, selected cli.ServiceFilter) {
	neitherEnd := func(e api.HeldEdge) bool { return !selected.Matches(e.Client) && !selected.Matches(e.Server) }
	r.Held = slices.DeleteFunc(r.Held, func(e api.HeldEdge) bool { return !selected.Matches(e.Client) })
	r.Alerted = slices.DeleteFunc(r.Alerted, neitherEnd)
	r.Denied = slices.DeleteFunc(r.Denied, neitherEnd)
	r.Lookups = slices.DeleteFunc(r.Lookups, func(l api.DeniedLookup) bool { return !selected.Matches(l.Client) })
	r.Probes = slices.DeleteFunc(r.Probes, func(p api.Probe) bool { return !selected.Matches(p.Service) })
	r.Grants = slices.DeleteFunc(r.Grants, func(g api.Grant) bool { return !selected.Matches(g.Service) })
	r.Unseen = slices.DeleteFunc(r.Unseen, func(d api.Dependency) bool { return !selected.Matches(cmp.Or(d.Client, d.Server)) })
}

func (a *app) printReview(r api.Review) {
	undecided := 0
	for _, e := range r.Held {
		fmt.Fprintf(a.Out, "%s  x%d", a.heldEdgeText(e), e.Count)
		if !e.First.IsZero() { // a call can be decided before it is made
			fmt.Fprintf(a.Out, ", first %s ago", cli.Age(e.First))
		}
		if len(e.Clients) > 0 {
			fmt.Fprintf(a.Out, ", by %s", quote.Text(a.ShowWorkload(e.Clients[0], e.Client)))
		}
		if e.State == "held" {
			undecided++
		} else {
			fmt.Fprintf(a.Out, ", %s by %s", e.State, quote.Text(e.By))
		}
		fmt.Fprintln(a.Out)
		a.Stdout().Item("  ", "%s", e.Reason)
		if e.Process != nil {
			fmt.Fprintf(a.Out, "  process: %s\n", quote.Text(processText(e.Process)))
		}
	}
	for _, p := range r.Probes {
		a.Stdout().Prose("%s tried %d closed ports, starting with %s, %s ago",
			quote.Text(a.ShowWorkload(p.Workload, p.Service)), p.Ports, quote.Text(a.Show(p.Server)), cli.Age(p.First))
	}
	cli.PrintCaveats(a.View(a.Out), nil, r.Incomplete)
	// others counts the entries, apart from held connections, that need the user's attention.
	others := a.printRequests(slices.Concat(r.Alerted, r.Denied))
	others += a.printLookups(r.Lookups)
	others += a.printUnseen(r.Unseen)
	others += a.printGrants(r.Grants)
	if undecided > 0 {
		fmt.Fprintf(a.Out, "%s held for review and excluded from generated policies\n"+
			"next: bulkhead allow|deny CLIENT SERVER PROTOCOL/PORT\n",
			cli.Plural(undecided, "connection is", "connections are"))
	} else if others == 0 {
		fmt.Fprintln(a.Out, "no connections need review")
	}
}

// printRequests prints the connections that policy denies, and returns their number.
func (a *app) printRequests(list []api.HeldEdge) int {
	for _, e := range list {
		a.Stdout().Warning(e.State+"  ", "%s  x%d, first %s ago", a.heldEdgeText(e), max(e.Count, e.Denied), cli.Age(e.First))
		a.Stdout().Item("  ", "%s", e.Reason)
	}
	if len(list) > 0 {
		fmt.Fprintln(a.Out, "to decide an alerted or denied connection: bulkhead allow|deny CLIENT SERVER PROTOCOL/PORT")
	}
	return len(list)
}

// printLookups prints the DNS lookups that policy denies, and returns their number.
func (a *app) printLookups(list []api.DeniedLookup) int {
	for _, l := range list {
		a.Stdout().Warning(l.State+"  ", "%s → %s lookup", a.Show(l.Client), l.Name)
		a.Stdout().Item("  ", "%s", l.Reason)
	}
	if len(list) > 0 {
		fmt.Fprintln(a.Out, "to allow the call behind a lookup: bulkhead allow CLIENT NAME PORT; to deny it: bulkhead deny CLIENT NAME lookup")
	}
	return len(list)
}

// printUnseen prints declared dependencies, and returns how many of them can be accepted.
func (a *app) printUnseen(list []api.Dependency) (decidable int) {
	for _, d := range list {
		d.Client, d.Server = a.Show(d.Client), a.Show(d.Server)
		subject := cmp.Or(d.Client, d.Server+" "+cli.PortOf(d.Protocol, d.Port))
		if d.Client != "" && d.Server != "" {
			subject += " → " + d.Server + " " + cli.PortOf(d.Protocol, d.Port)
			decidable++
		}
		a.Stdout().Item("unseen  ", "%s", subject)
		if isJob := d.Server == ""; isJob { // its reason has the command that runs it
			a.Stdout().Verbatim("  ", d.Reason)
		} else {
			a.Stdout().Item("  ", "%s", d.Reason)
		}
	}
	if decidable > 0 {
		fmt.Fprintln(a.Out, "to decide an unseen dependency: bulkhead allow|deny CLIENT SERVER PROTOCOL/PORT")
	}
	return decidable
}

// heldEdgeText formats an edge for a terminal, with its application protocol.
func (a *app) heldEdgeText(e api.HeldEdge) string {
	server := a.Show(heldServer(e)) + " " + cli.PortWithApp(e.Protocol, e.Port, e.AppProtocol)
	return quote.Text(a.Show(e.Client)) + " → " + quote.Text(server)
}

func heldServer(e api.HeldEdge) string {
	if len(e.Names) > 0 && e.Names[0] != e.Server {
		return e.Server + " (" + e.Names[0] + ")"
	}
	return e.Server
}
