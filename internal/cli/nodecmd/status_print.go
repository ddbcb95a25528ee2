package nodecmd

import (
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
)

// PrintStatus is the printer of "status".
func PrintStatus(v cli.View, r StatusResult) {
	if n, lift := r.notice(noticeEmergency); n > 0 {
		v.Warning("EMERGENCY  ", "%s; to lift it: %s", cli.EmergencyText(r.Emergency), terminal.Verbatim(lift))
	}

	// Without a summary, the totals are the result.
	totals := v
	if r.Summary != nil {
		printSummary(v, &r)
		totals = v.Detail()
	}
	printTotals(totals, &r)
	if m := r.Cluster; m != nil && len(m.Dead) > 0 {
		v.Line("cluster    %s, %s alive, dead: %s", m.Name, countNodes(v, m.Alive), strings.Join(m.Dead, ", "))
	} else if m != nil {
		totals.Line("cluster    %s, %s alive", m.Name, countNodes(v, m.Alive))
	}

	printAttachment(v, totals, r.Status)
	printNodes(v, totals, &r)
	printOutages(v, r.Status)
	printKubernetes(v, totals, r.Kubernetes)
	printDeadlines(v, &r)
	printUnprotected(v, totals, &r)
	for _, w := range r.Warnings {
		v.Warning("warning    ", "%s", terminal.Message(v.Invoked(w)))
	}
	for _, e := range r.PolicyErrors {
		v.Warning("refused    ", "%s", terminal.Message(v.Invoked(e)))
	}
}

func countNodes(v cli.View, n int) string { return cli.Plural(n, v.Node(), v.Node()+"s") }

// printSummary prints how many services are enforced, and how many alerts are open.
func printSummary(v cli.View, r *StatusResult) {
	alerts := terminal.Textf("There are no alerts.")
	if n, list := r.notice(noticeAlerts); n > 0 {
		alerts = terminal.Textf("%s: %s", cli.Plural(n, "alert is open", "alerts are open"), terminal.Verbatim(list))
	}
	v.Prose("%s %s", enforcedText(r.Summary), alerts)

	const maxNamed = 5
	list := func(label string, services []string) {
		if len(services) > 0 {
			v.Prose("%s: %s.", label, count.List(cli.Names(services, v.Name), maxNamed))
		}
	}
	list("Restricted only in part", r.Summary.Partial)
	list("Open to every "+v.Pod()+" or address, on some or all ports", r.Summary.Open)
	list("Counted, but not running now", r.Summary.Stopped)
	list("Not counted, because no policy applies on the host network", r.Summary.LeftOut)

	if n, list := r.notice(noticeUnconfirmed); n > 0 {
		v.Warning("warning    ", "the rules of %s are not confirmed; see: %s", cli.Plural(n, v.Pod(), v.Pod()+"s"), terminal.Verbatim(list))
	}
	if n, list := r.notice(noticeNoRules); n > 0 {
		v.Warning("warning    ", "%s no rules; see: %s", cli.Plural(n, v.Pod()+" has", v.Pod()+"s have"), terminal.Verbatim(list))
	}
}

func enforcedText(s *summary) string {
	switch {
	case s.Services == 0:
		return "No service is running."
	case s.Enforced == 0:
		return "No service is enforced."
	case s.Enforced == s.Services && s.Services > 1:
		return fmt.Sprintf("All %d services are enforced.", s.Services)
	}
	return fmt.Sprintf("%d of %s enforced.", s.Enforced, cli.Plural(s.Services, "service is", "services are"))
}

// printTotals prints the daemon, and the numbers of workloads, services, policies, edges and verdicts.
func printTotals(v cli.View, r *StatusResult) {
	v.Item("daemon     ", "bulkheadd %s on %s, pid %d, up %s, kernel %s", r.Version, r.Node, r.PID, cli.Age(r.Started), r.Kernel)
	if r.Role != "" {
		v.Line("your role  %s", r.Role)
	}

	nodes := "this " + v.Node()
	daemons := "its daemon"
	if len(r.Nodes) > 0 {
		nodes = countNodes(v, len(r.Nodes))
		daemons = "each daemon"
	} else if r.OnlyNode != "" {
		nodes = r.Node
	}
	v.Line("workloads  %d on %s", r.Workloads, nodes)
	if p := r.Protection; p != nil {
		v.Line("protection %d enforced, %d open, %d unconfirmed, %d unprotected",
			p[api.ProtectionEnforced], p[api.ProtectionOpen], p[api.ProtectionUnconfirmed], p[api.ProtectionNone])
	}

	var modes []string
	for mode, n := range r.Modes {
		modes = append(modes, fmt.Sprintf("%d %s", n, mode))
	}
	slices.Sort(modes)
	if len(modes) > 0 {
		v.Line("services   %d: %s", r.Services, strings.Join(modes, ", "))
	}

	shadows := ""
	if r.Shadows > 0 {
		shadows = ", " + cli.Plural(r.Shadows, "shadow", "shadows")
	}
	v.Line("policies   %d active%s, generation %d", r.Policies, shadows, r.Generation)
	v.Line("graph      %s seen on %s", cli.Plural(r.Edges, "call", "calls"), nodes)
	v.Item("verdicts   ", "%s, %s, %s sent; on %s, since %s started",
		denials(r.Counters.Denied, r.Counters.DeniedLookups, "denied"),
		denials(r.Counters.WouldDeny, r.Counters.WouldDenyLookups, "would be denied in mode enforce"),
		count.Of(r.Counters.Alerts, "alert", "alerts"), nodes, daemons)
}

// denials returns a text such as "3 denied (1 lookup)".
func denials(connections, lookups uint64, outcome string) string {
	text := fmt.Sprintf("%d %s", connections+lookups, outcome)
	if lookups > 0 {
		text += " (" + count.Of(lookups, "lookup", "lookups") + ")"
	}
	return text
}

// printAttachment prints how new containers get their rules, and what they do without the daemon. It names the nodes
// unless all are alike.
func printAttachment(v, totals cli.View, s api.Status) {
	nodes := s.Nodes
	if len(nodes) == 0 {
		nodes = []api.NodeStatus{s.OfNode()}
	}
	printFor := func(v cli.View, text string, applies func(api.NodeStatus) bool) {
		var names []string
		for _, n := range nodes {
			if applies(n) {
				names = append(names, n.Node)
			}
		}
		if len(names) == len(nodes) {
			v.Line("%s", text)
		} else if len(names) > 0 {
			v.Line("%s (%s)", text, cli.NodeNames(names))
		}
	}

	printFor(totals, "attachment chained", func(n api.NodeStatus) bool { return n.Attachment == api.AttachmentChain })
	printFor(v, "attachment NRI: new pods start open while the daemon is down",
		func(n api.NodeStatus) bool { return n.Attachment == api.AttachmentNRI })
	printFor(totals, "if down    new containers start, and get their rules when the daemon returns",
		func(n api.NodeStatus) bool { return n.WithoutDaemon == "start" })
	printFor(totals, "if down    new containers wait for the daemon", func(n api.NodeStatus) bool { return n.WithoutDaemon == "wait" })
}

// printNodes lists the nodes. Those that do not differ from the daemon's belong to the totals.
func printNodes(v, totals cli.View, r *StatusResult) {
	_, doctor := r.notice(noticeDegraded)
	for _, n := range r.Nodes {
		var notes []string
		if n.Version != r.Version {
			notes = append(notes, "version "+n.Version)
		}
		if len(n.Degraded) > 0 {
			notes = append(notes, fmt.Sprintf("%d degraded (see %s)", len(n.Degraded), doctor))
		}
		if k := n.Kubernetes; k != nil && !k.Reached {
			notes = append(notes, "Kubernetes API not reached")
		}
		if r.Emergency != nil && n.Emergency == nil {
			notes = append(notes, "emergency switch off")
		}

		out := totals
		if len(notes) > 0 {
			out = v
		}
		facts := []string{
			"up " + cli.Age(n.Started),
			cli.Plural(n.Policies, "policy", "policies"),
			cli.Plural(n.Workloads, "workload", "workloads"),
		}
		out.Line("%-10s %s: %s", v.Node(), n.Node, strings.Join(append(facts, notes...), ", "))
	}
	for _, line := range cli.MissingLines(r.Missing) {
		v.Line("no answer  %s", v.Invoked(line))
	}
	for _, n := range r.Notices {
		if intro := missingIntros[n.Kind]; intro != "" {
			for _, a := range n.Advice {
				v.Verbatim("           "+intro, a.Command)
			}
		}
	}
}

// missingIntros introduce the commands of the notices about nodes that do not answer.
var missingIntros = map[string]string{noticeMissing: "to find the cause: ", noticeForgotten: advice.ToReadmit}

// printOutages prints the nodes whose workloads have no daemon, and the containers that cannot start.
func printOutages(v cli.View, s api.Status) {
	for _, n := range s.Down {
		v.Warning("no daemon  ", "%s", v.Invoked(cli.DownText(n)))
	}
	for i := range s.FailingStarts {
		s.FailingStarts[i].Name = v.Name(s.FailingStarts[i].Name)
	}
	for _, text := range cli.FailingStartTexts(s.FailingStarts) {
		v.Warning("no start   ", "%s", v.Invoked(text))
	}
}

// printDeadlines prints the unconfirmed change, the trials and the rules that expire.
func printDeadlines(v cli.View, r *StatusResult) {
	if n, confirm := r.notice(noticePending); n > 0 {
		p := r.Pending
		v.Line("pending    change %s by %s is rolled back in %.0fs unless confirmed: %s",
			command.ChangeName(p.Generation), p.Who, p.Seconds, confirm)
	}
	for _, t := range r.Trials {
		v.Item("trial      ", "%s may make new calls until %s (%s)", v.Name(t.Service), cli.Date(t.Until), cli.Until(&t.Until))
	}
	for _, line := range r.Quarantines {
		v.Line("quarantine %s", v.Invoked(line))
	}
	for _, line := range r.Expiring {
		if !slices.Contains(r.Quarantines, line) { // both lists have the quarantines of users
			v.Line("expires    %s", v.Invoked(line))
		}
	}
}

// printUnprotected prints the first containers without rules. Those on the host network belong to the totals.
func printUnprotected(v, totals cli.View, r *StatusResult) {
	var onHost []string
	named := 0
	for _, u := range r.Unprotected {
		name := v.Name(containerName(u.Unprotected))
		if u.HostNetwork {
			onHost = append(onHost, name)
			continue
		}
		if named == maxNamed {
			continue
		}
		named++

		if u.Node != "" {
			name += " on " + u.Node
		}
		var remedies []string
		for _, a := range u.Advice {
			if a.Purpose == advice.Restart {
				a.Command = "or restart it: " + a.Command
			}
			remedies = append(remedies, a.Command)
		}
		v.Line("no rules   %s: %s; %s", name, v.Invoked(u.Reason), strings.Join(remedies, ", "))
	}

	if n, list := r.notice(noticeAdoptable); n > named {
		v.Line("no rules   %d more; see: %s", n-named, list)
	}
	if len(onHost) > 0 {
		totals.Item("host net   ", "%s: %s on the host network, whose calls count as the %s's",
			count.List(onHost, maxNamed), count.Of(len(onHost), "container", "containers"), v.Node())
	}
}
