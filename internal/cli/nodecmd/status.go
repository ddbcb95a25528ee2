package nodecmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
)

func (a *app) status() *cobra.Command {
	return a.Everyday(a.NodeFlag(&cobra.Command{
		Use:   "status",
		Short: "Show what is enforced, and what needs attention",
		Args:  cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			s, err := a.NodesStatus(cmd.Context())
			if err != nil {
				return err
			}
			a.findRemovedRules(cmd.Context(), &s)
			return a.Print(s, func() { a.printStatus(cmd.Context(), s) })
		},
	}), "also show the daemons, their versions and their totals")
}

func (a *app) printStatus(ctx context.Context, s api.Status) {
	if s.Emergency != nil {
		a.Stdout().Warning("EMERGENCY  ", "%s; to lift it: %s", cli.EmergencyText(s.Emergency), terminal.Verbatim(cli.LiftCommand))
	}
	summarized := a.Node == "" && a.printSummary(ctx, s) // it covers all nodes
	details := !summarized || !a.Brief()
	if details {
		a.printTotals(s)
	}
	if m := s.Cluster; m != nil && (details || len(m.Dead) > 0) {
		dead := ""
		if len(m.Dead) > 0 {
			dead = ", dead: " + strings.Join(m.Dead, ", ")
		}
		fmt.Fprintf(a.Out, "cluster    %s, %s alive%s\n", m.Name, cli.Plural(m.Alive, "node", "nodes"), dead)
	}
	if details {
		a.printAttachment(s)
	}
	a.printNodes(s, details)
	a.printOutages(s)
	a.printKubernetes(s.Kubernetes, details)
	a.printDeadlines(s)
	a.printUnprotected(s.Unprotected, details)
	for _, w := range s.Warnings {
		a.Stdout().Warning("warning    ", "%s", terminal.Message(w))
	}
	for _, e := range s.PolicyErrors {
		a.Stdout().Warning("refused    ", "%s", terminal.Message(e))
	}
}

// printOutages prints the nodes whose workloads have no daemon, and the containers that cannot start.
func (a *app) printOutages(s api.Status) {
	for _, n := range s.Down {
		a.Stdout().Warning("no daemon  ", "%s", cli.DownText(n))
	}
	for _, text := range cli.FailingStartTexts(s.FailingStarts) {
		a.Stdout().Warning("no start   ", "%s", text)
	}
}

// printAttachment prints how new containers get their rules, and what they do without the daemon. It names the nodes
// unless all are alike.
func (a *app) printAttachment(s api.Status) {
	nodes := s.Nodes
	if len(nodes) == 0 {
		nodes = []api.NodeStatus{s.OfNode()}
	}
	for _, way := range []struct{ attachment, withoutDaemon, text string }{
		{attachment: api.AttachmentChain, text: "attachment chained"},
		{attachment: api.AttachmentNRI, text: "attachment NRI: new pods start open while the daemon is down"},
		{withoutDaemon: "start", text: "if down    new containers start, and get their rules when the daemon returns"},
		{withoutDaemon: "wait", text: "if down    new containers wait for the daemon"},
	} {
		var names []string
		for _, n := range nodes {
			if way.attachment != "" && n.Attachment == way.attachment || way.withoutDaemon != "" && n.WithoutDaemon == way.withoutDaemon {
				names = append(names, n.Node)
			}
		}
		if len(names) == len(nodes) {
			fmt.Fprintln(a.Out, way.text)
		} else if len(names) > 0 {
			fmt.Fprintf(a.Out, "%s (%s)\n", way.text, cli.NodeNames(names))
		}
	}
}

// printTotals prints the daemon, and the numbers of workloads, services, policies, edges and verdicts.
func (a *app) printTotals(s api.Status) {
	a.Stdout().Item("daemon     ", "bulkheadd %s on %s, pid %d, up %s, kernel %s", s.Version, s.Node, s.PID, cli.Age(s.Started), s.Kernel)
	if s.Role != "" {
		fmt.Fprintf(a.Out, "your role  %s\n", s.Role)
	}

	nodes := "this node"
	daemons := "its daemon"
	if len(s.Nodes) > 0 {
		nodes = cli.Plural(len(s.Nodes), "node", "nodes")
		daemons = "each daemon"
	} else if a.Node != "" {
		nodes = s.Node
	}
	fmt.Fprintf(a.Out, "workloads  %d on %s\n", s.Workloads, nodes)
	if p := s.Protection; p != nil {
		fmt.Fprintf(a.Out, "protection %d enforced, %d open, %d unconfirmed, %d unprotected\n",
			p[api.ProtectionEnforced], p[api.ProtectionOpen], p[api.ProtectionUnconfirmed], p[api.ProtectionNone])
	}
	var modes []string
	for mode, n := range s.Modes {
		modes = append(modes, fmt.Sprintf("%d %s", n, mode))
	}
	slices.Sort(modes)
	if len(modes) > 0 {
		fmt.Fprintf(a.Out, "services   %d: %s\n", s.Services, strings.Join(modes, ", "))
	}
	shadows := ""
	if s.Shadows > 0 {
		shadows = ", " + cli.Plural(s.Shadows, "shadow", "shadows")
	}
	fmt.Fprintf(a.Out, "policies   %d active%s, generation %d\n", s.Policies, shadows, s.Generation)
	fmt.Fprintf(a.Out, "graph      %s seen on %s\n", cli.Plural(s.Edges, "call", "calls"), nodes)
	a.Stdout().Item("verdicts   ", "%s, %s, %s sent; on %s, since %s started",
		denials(s.Counters.Denied, s.Counters.DeniedLookups, "denied"),
		denials(s.Counters.WouldDeny, s.Counters.WouldDenyLookups, "would be denied in mode enforce"),
		count.Of(s.Counters.Alerts, "alert", "alerts"), nodes, daemons)
}

// denials returns a text such as "3 denied (1 lookup)".
func denials(connections, lookups uint64, outcome string) string {
	text := fmt.Sprintf("%d %s", connections+lookups, outcome)
	if lookups > 0 {
		text += " (" + count.Of(lookups, "lookup", "lookups") + ")"
	}
	return text
}

// printDeadlines prints the unconfirmed change, the trials and the rules that expire.
func (a *app) printDeadlines(s api.Status) {
	if p := s.Pending; p != nil {
		fmt.Fprintf(a.Out, "pending    change %d by %s is rolled back in %.0fs unless confirmed: bulkhead policy confirm\n",
			p.Generation, p.Who, p.Seconds)
	}
	for _, t := range s.Trials {
		a.Stdout().Item("trial      ", "%s may make new calls until %s (%s)", t.Service, cli.Date(t.Until), cli.Until(&t.Until))
	}
	for _, line := range s.Quarantines {
		fmt.Fprintf(a.Out, "quarantine %s\n", line)
	}
	for _, e := range s.Expiring {
		if !slices.Contains(s.Quarantines, e) {
			fmt.Fprintf(a.Out, "expires    %s\n", e)
		}
	}
}

// listedNodes is the size of a cluster up to which status lists every node without -o wide.
const listedNodes = 10

// printNodes lists the nodes that differ from the daemon's, and with details all those of a small cluster.
func (a *app) printNodes(s api.Status, details bool) {
	for _, n := range s.Nodes {
		var notes []string
		if n.Version != s.Version {
			notes = append(notes, "version "+n.Version)
		}
		if len(n.Degraded) > 0 {
			notes = append(notes, fmt.Sprintf("%d degraded (see bulkhead doctor)", len(n.Degraded)))
		}
		if k := n.Kubernetes; k != nil && !k.Reached {
			notes = append(notes, "Kubernetes API not reached")
		}
		if s.Emergency != nil && n.Emergency == nil {
			notes = append(notes, "emergency switch off")
		}
		if len(notes) > 0 || details && len(s.Nodes) <= listedNodes || a.Output == "wide" {
			facts := []string{
				"up " + cli.Age(n.Started),
				cli.Plural(n.Policies, "policy", "policies"),
				cli.Plural(n.Workloads, "workload", "workloads"),
			}
			fmt.Fprintf(a.Out, "%-10s %s: %s\n", a.NodeLabel(), n.Node, strings.Join(append(facts, notes...), ", "))
		}
	}
	for _, line := range cli.MissingLines(s.Missing) {
		fmt.Fprintf(a.Out, "no answer  %s\n", line)
	}
}
