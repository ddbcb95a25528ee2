package protect

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// The states of an edge in review that this package distinguishes.
const (
	stateAccepted = "accepted"
	stateHeld     = "held"
	stateDenied   = "denied"
)

// maxPerClient is the number of denials that are shown for one client, so that it cannot bury those of the others. All
// outside clients count as one.
const maxPerClient = 5

// Denial is a connection from or to a service of the run that awaits a decision or a rule. It does not keep an enforced
// service from being done.
type Denial struct {
	api.HeldEdge
	Commands []string `json:"commands,omitempty"` // any one of them settles it
}

// loadAlerts reads the alerts about denials, whose commands allow a connection at both ends at once.
func (f *facts) loadAlerts(ctx context.Context, c *api.Client) error {
	if len(f.review.Denied) == 0 {
		return nil
	}
	list, err := c.Alerts(ctx, string(alert.DeniedBy), 0)
	if err != nil {
		return err
	}
	f.alerts = make([]alert.Alert, len(list))
	for i, raw := range list {
		if err := json.Unmarshal(raw, &f.alerts[i]); err != nil {
			return err
		}
	}
	return nil
}

// denials returns the open denials of the selected services, those most likely to be an outage first. Futile denials are
// counted but not listed. They went to closed ports or ended pods, as scans and retries do.
func (f *facts) denials(o *Options) (open []Denial, futile int) {
	for _, e := range slices.Concat(f.review.Denied, f.review.Alerted, f.review.Held, f.teamDenials()) {
		if !o.Selects(e.Client) && !o.Selects(e.Server) {
			continue
		}
		d := Denial{HeldEdge: byName(e)}
		deniersOutsideRun := slices.DeleteFunc(slices.Clone(e.DeniedBy), o.Selects)
		switch {
		case e.Futile:
			futile++
			continue
		case e.Decided == nil && (e.State == stateDenied || len(e.DeniedBy) > 0):
			d.Commands = f.decisions(d.HeldEdge, o)
		case e.State == stateAccepted && e.Rule != "":
			d.Reason = "it is accepted, but the rule " + e.Rule + " denies it; edit that rule, or refuse it"
			d.Commands = f.decisions(d.HeldEdge, o)
		case e.State == stateAccepted && len(deniersOutsideRun) > 0:
			d.Reason = "it is accepted, but " + list(deniersOutsideRun) + " still lacks the rule"
			d.Commands = []string{"bulkhead protect " + strings.Join(cli.Names(deniersOutsideRun, quote.Shell), " ")}
		default:
			continue
		}
		open = append(open, d)
	}
	slices.SortStableFunc(open, func(a, b Denial) int {
		return cmp.Or(ordered.CompareBool(a.fromOutside(), b.fromOutside()), cmp.Compare(b.Count+b.Denied, a.Count+a.Denied))
	})
	return open, futile
}

// teamDenials returns the denials in the graph, for a user who cannot read the review.
func (f *facts) teamDenials() (out []api.HeldEdge) {
	if !f.team {
		return nil
	}
	for _, e := range f.graph.Edges {
		if e.Verdict == api.VerdictDeny && e.Denied+e.Count > 0 {
			const reason = "policy denies it; add a rule, or ask a cluster administrator to decide it"
			out = append(out, api.HeldEdge{Edge: e, State: stateDenied, Reason: reason})
		}
	}
	return out
}

// decisions returns the commands that allow and refuse a connection. No command overrides a Deny rule.
func (f *facts) decisions(e api.HeldEdge, o *Options) []string {
	accept := "bulkhead review accept " + edgeArgs(e.Edge)
	refuse := "bulkhead review refuse " + edgeArgs(e.Edge)
	switch {
	case f.team:
		return nil
	case e.Rule != "" || e.State == stateAccepted:
		return []string{refuse}
	case e.State == stateDenied && o.Out == "":
		return []string{cmp.Or(f.allowByAlert(e.Edge), accept), refuse}
	}
	return []string{accept, refuse}
}

// allowByAlert returns the command that allows just one connection of an alert, or "" if no alert has it.
func (f *facts) allowByAlert(e api.Edge) string {
	if e.Client == "world" {
		return ""
	}
	subjects := []string{e.Server + ":" + cli.PortOf(e.Protocol, e.Port)}
	client := e.Client
	if _, err := netip.ParseAddr(client); err == nil {
		subjects = append(subjects, "from:"+client)
		client = "world"
	}
	for _, a := range slices.Backward(f.alerts) {
		matching := a.Only(subjects...)
		if a.Client.Service == client && len(matching.Subjects()) > 0 {
			id := cmp.Or(a.Details.ClientID, a.ID)
			return "bulkhead alerts allow " + id + " " + strings.Join(cli.Names(subjects, quote.Shell), " ")
		}
	}
	return ""
}

func (d Denial) fromOutside() bool { return !strings.Contains(d.Client, "/") }

// firstDenials returns the denials that are shown.
func firstDenials(all []Denial) (shown []Denial) {
	perClient := map[string]int{}
	for _, d := range all {
		client := d.Client
		if d.fromOutside() {
			client = "" // all outside clients share one limit
		}
		perClient[client]++
		if perClient[client] <= maxPerClient {
			shown = append(shown, d)
		}
	}
	return shown
}

// starvedBy returns a blocker for each denial of a service that has only denied connections. The usual advice does not fit
// such a service: waiting brings no traffic, and closing its namespace would report it as protected although it never worked.
func (f *facts) starvedBy(service string, o *Options) (out []Blocker) {
	if f.learning[service].Connections > 0 {
		return nil
	}
	all, _ := f.denials(o)
	var blocking []Denial
	for _, d := range all {
		passesForNow := d.State != stateDenied && d.Decided == nil
		if touches(d.Edge, service) && !passesForNow {
			blocking = append(blocking, d)
		}
	}
	for _, d := range firstDenials(blocking) {
		out = append(out, Blocker{Reason: edgeText(d.Edge) + " is denied: " + quote.Text(d.Reason), Commands: d.Commands, edge: d.Edge})
	}
	return out
}

// askable returns the connections that the user of a terminal is asked to decide.
func (r *run) askable() []api.HeldEdge {
	out := r.facts.undecided()
	for _, d := range firstDenials(r.report.Denials) {
		if d.State == stateDenied && d.Rule == "" && !r.facts.team {
			out = append(out, d.HeldEdge)
		}
	}
	return out
}

// printDenials prints the denials that no blocker has named.
func (r *run) printDenials() {
	var unnamed []Denial
	for _, d := range r.report.Denials {
		if !r.report.hasBlocker(func(b Blocker) bool { return sameEdge(b.edge, d.Edge) }) {
			unnamed = append(unnamed, d)
		}
	}
	shown := firstDenials(unnamed)
	for _, d := range shown {
		times := cli.Plural(int(max(d.Denied, d.Count)), "time", "times")
		label := "denied"
		if d.Waiver == string(flow.ByTemporaryRule) && d.Denied == 0 {
			label = "passed"
		}
		r.printf("\n%s  %s (%s, last %s ago): %s\n", label, quote.Text(edgeText(d.Edge)), times, cli.Age(d.Last), quote.Text(d.Reason))
		r.printCommands(d.Commands)
	}
	if more := len(unnamed) - len(shown); more > 0 {
		r.printf("\nto list %d more denials of these clients: bulkhead review\n", more)
	}
	r.printAcceptAll(shown)
}

// printAcceptAll prints one command that accepts the held connections among those shown. It omits a client that has
// further ones, because the command would accept those too.
func (r *run) printAcceptAll(shown []Denial) {
	listed := map[string]int{}
	held := map[string]int{}
	for _, d := range shown {
		if d.State == stateHeld {
			listed[d.Client]++
		}
	}
	for _, e := range r.facts.review.Held {
		if e.State == stateHeld {
			held[e.Client]++
		}
	}
	var commands []string
	calls := 0
	for _, client := range slices.Sorted(maps.Keys(listed)) {
		if listed[client] == held[client] {
			commands = append(commands, "bulkhead review accept "+quote.Shell(client))
			calls += listed[client]
		}
	}
	if calls > 1 {
		r.printf("\nto accept the %d that passed: %s\n", calls, strings.Join(commands, " && "))
	}
}

// futileNote describes the denials that are not listed.
func futileNote(n int) string {
	return cli.Plural(n, "further denial went", "further denials went") + " to closed ports or ended pods; see: bulkhead review --all"
}

// breakRemedies returns the review commands that keep a step from breaking an edge. It returns none for an edge that the
// active policies allow, because a review decision applies only to connections that they deny.
func (f *facts) breakRemedies(e api.Edge, o *Options) []string {
	e = byName(api.HeldEdge{Edge: e}).Edge
	for _, known := range slices.Concat(f.review.Held, f.review.Alerted, f.review.Denied) {
		known = byName(known)
		if sameEdge(known.Edge, e) && (known.Rule != "" || known.State == stateAccepted) {
			return f.decisions(known, o)
		}
	}
	isAlerted := func(g api.Edge) bool { // the active policies deny it, and mode alert lets it pass
		return sameEdge(byName(api.HeldEdge{Edge: g}).Edge, e) && g.Verdict == api.VerdictAlert
	}
	if !slices.ContainsFunc(f.graph.Edges, isAlerted) {
		return nil
	}
	return f.decisions(api.HeldEdge{Edge: e}, o)
}
