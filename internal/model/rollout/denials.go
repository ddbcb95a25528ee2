package rollout

import (
	"cmp"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// The states of an edge in review that this package distinguishes.
const (
	StateAccepted = "accepted"
	StateHeld     = "held"
	StateDenied   = "denied"
)

// maxPerClient is the number of denials that are shown for one client, so that it cannot bury those of the others. All
// outside clients count as one.
const maxPerClient = 5

// Denial is a connection from or to a service of the run that awaits a decision or a rule. It does not keep an enforced
// service from being done.
type Denial struct {
	api.HeldEdge
	Remedies        // any one of them settles it
	Sweep    string `json:"sweep,omitempty"`  // the ID of the alert about the sweep that it is part of
	Passed   bool   `json:"passed,omitempty"` // a waiver has let it pass, and it was not blocked
	Attack   bool   `json:"attack,omitempty"` // it belongs to an attack
}

// denials returns the open denials of the selected services, first those of trials, then those most likely to be an
// outage. Futile denials are counted but not listed. They went to closed ports or ended pods, as scans and retries do.
// Acknowledged ones are neither.
func (f *Facts) denials(o *Options) (open []Denial, futile int) {
	for _, e := range slices.Concat(f.Review.Denied, f.Review.Alerted, f.Review.Held) {
		if !o.Selects(e.Client) && !o.Selects(e.Server) || e.State == StateDenied && e.Acknowledged {
			continue
		}
		d := Denial{HeldEdge: byName(e), Sweep: f.sweepOf(e), Attack: f.belongsToAttack(e.Edge)}
		inTrial := d.OfTrial() && !d.fromOutside() && (f.isInTrial(e.Client) || f.isInTrial(e.Server))
		passesNow := e.State == StateHeld && (f.Team || inTrial) // even if it was denied before the trial
		d.Passed = e.Waiver != "" && (e.Denied == 0 || passesNow)
		deniersOutsideRun := slices.DeleteFunc(slices.Clone(e.DeniedBy), o.Selects)
		switch {
		case e.Futile:
			futile++
			continue
		case e.Decided == nil && (e.State == StateDenied || len(e.DeniedBy) > 0):
			d.Remedies = f.decisions(d.HeldEdge, o)
		case e.State == StateAccepted && e.Rule != "":
			d.Reason = "you allowed it, but the rule " + e.Rule + " denies it; edit that rule, or deny the call"
			d.Remedies = f.decisions(d.HeldEdge, o)
		case e.State == StateAccepted && len(deniersOutsideRun) > 0:
			d.Reason = "you allowed it, but " + f.list(deniersOutsideRun) + " still lacks the rule"
			d.Remedies = remedies(f.Allow(pooledCall(e), o.Out))
		default:
			continue
		}
		open = append(open, d)
	}
	for _, l := range f.Review.Lookups {
		if o.Selects(l.Client) && !l.Acknowledged {
			open = append(open, f.lookupDenial(l, o))
		}
	}
	slices.SortStableFunc(open, func(a, b Denial) int {
		return cmp.Or(ordered.CompareBool(b.OfTrial(), a.OfTrial()),
			ordered.CompareBool(a.fromOutside(), b.fromOutside()), cmp.Compare(b.Count+b.Denied, a.Count+a.Denied))
	})
	return open, futile
}

// lookupDenial converts a denied lookup. The call that would have followed was never made, so only the lookup can be decided.
func (f *Facts) lookupDenial(l api.DeniedLookup, o *Options) Denial {
	edge := api.Edge{Client: l.Client, Server: l.Name, Protocol: api.ProtocolLookup}
	d := Denial{HeldEdge: api.HeldEdge{Edge: edge, State: l.State, Reason: l.Reason}, Attack: f.belongsToAttack(edge)}
	if l.Trial {
		d.Waiver = string(flow.ByTemporaryRule)
		d.Passed = true
	}

	lookup := command.Lookup(l.Client, l.Name)
	d.Remedies = f.allowOrDeny(edge, f.Allow(lookup, o.Out), f.Deny(lookup, o.Out))
	if l.Rule != "" {
		d.Reason += "; the rule " + l.Rule + " also denies calls to it"
	}
	return d
}

// Times returns how many connections have had the outcome that Passed states. Of a blocked call, it also returns how many
// have passed at other times.
func (d Denial) Times() (n, alsoPassed uint64) {
	if d.Passed || d.Denied == 0 {
		return d.Count, 0
	}
	return d.Denied, d.Count
}

// IsLookup reports whether the denial is that of a DNS lookup, which has no counts and no decision in the review.
func (d Denial) IsLookup() bool { return d.Protocol == api.ProtocolLookup }

// decisions returns the commands that allow and refuse a connection. No command overrides a Deny rule, or allows the
// address of a pod.
func (f *Facts) decisions(e api.HeldEdge, o *Options) Remedies {
	// Denying one port refuses its whole pool. Denying the range would also deny other calls within it.
	allow := f.Allow(pooledCall(e), o.Out)
	if len(e.Addresses) > 0 { // denying the world would also stop the clients that policy allows
		e.Client = e.Addresses[0]
	}
	deny := f.Deny(apirow.CallOf(e.Edge), o.Out)

	switch missed := f.alertOfMissedName(e); {
	case f.Team:
		return f.teamDecision(e, o)
	case e.Rule != "" || e.State == StateAccepted || e.UnknownPod:
		return remedies(deny)
	case missed != "": // the alert says how to find the name
		return remedies(f.Suggest(advice.Inspect, command.ShowAlert(missed)))
	}
	return f.allowOrDeny(e.Edge, allow, deny)
}

// pooledCall returns a connection in review, with all ports that its decision covers.
func pooledCall(e api.HeldEdge) command.Call {
	call := apirow.CallOf(e.Edge)
	if e.Pool != nil {
		call.Port, call.EndPort = e.Pool.First, e.Pool.Last
	}
	return call
}

// AllowCommand returns the command that allows a connection in review. show returns the name to print for a service.
func AllowCommand(e api.HeldEdge, show func(string) string) command.Command {
	return command.Allow(pooledCall(e).Shown(show))
}

func (d Denial) fromOutside() bool { return !strings.Contains(d.Client, "/") }

// OfTrial reports whether the connection has passed because of a trial or another rule that expires. It breaks when that
// ends.
func (d Denial) OfTrial() bool { return flow.Waiver(d.Waiver) == flow.ByTemporaryRule }

// KeptByTrial reports whether a user may allow the call unread, together with the others of a trial. A call that passed for
// another reason, or that came from outside, may be an attack.
func (d Denial) KeptByTrial() bool {
	canBeAllowed := d.State == StateHeld && d.Rule == "" && d.Sweep == "" && !d.Attack && !d.UnknownPod
	return d.OfTrial() && d.Passed && !d.fromOutside() && canBeAllowed
}

// FirstDenials returns the denials that are shown: all of a trial, and the first of each client.
func FirstDenials(all []Denial) (shown []Denial) {
	perClient := map[string]int{}
	for _, d := range all {
		client := d.Client
		if d.fromOutside() {
			client = "" // all outside clients share one limit
		}
		if !d.OfTrial() {
			perClient[client]++
		}
		if d.OfTrial() || perClient[client] <= maxPerClient {
			shown = append(shown, d)
		}
	}
	return shown
}

// starvedBy returns a blocker for each denial of a service that has only denied connections. The usual advice does not fit
// such a service: waiting brings no traffic, and closing its namespace would report it as protected although it never worked.
func (f *Facts) starvedBy(service string, o *Options) (out []Blocker) {
	if f.Learning[service].Connections > 0 {
		return nil
	}
	all, _ := f.denials(o)
	var blocking []Denial
	for _, d := range all {
		passesForNow := d.State != StateDenied && d.Decided == nil
		if touches(d.Edge, service) && !passesForNow {
			blocking = append(blocking, d)
		}
	}
	for _, d := range FirstDenials(blocking) {
		out = append(out, Blocker{Reason: f.edgeText(d.Edge) + " is denied: " + quote.Text(d.Reason), Remedies: d.Remedies, Edge: d.Edge})
	}
	return out
}

// Askable returns the connections that the user of a terminal is asked to decide.
func (r *Run) Askable() []api.HeldEdge {
	out := r.Facts.undecided()
	for _, d := range FirstDenials(r.Report.Denials) {
		if d.State == StateDenied && d.Sweep == "" && d.Rule == "" && !d.IsLookup() && !r.Facts.Team {
			out = append(out, d.HeldEdge)
		}
	}
	// A review decides all outside clients of a port, so single ones are left to their commands, as are unknown pods.
	return slices.DeleteFunc(out, func(e api.HeldEdge) bool { return len(e.Addresses) > 0 || e.UnknownPod })
}

// futileNote describes the denials that are not listed.
func futileNote(n int, words Words) Sentence {
	text := count.Of(n, "further denial went", "further denials went") + " to closed ports or ended " + words.Pod() + "s"
	return Sayf("%s; see: %s", text, Inspect("bulkhead review --all"))
}
