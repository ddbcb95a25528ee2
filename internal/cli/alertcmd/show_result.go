package alertcmd

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// ShownAlert is an element of the result of "alerts show". Its suggested commands are in details.advice.
type ShownAlert struct {
	alert.Alert
	Calls      *Calls    `json:"calls,omitempty"` // nil if only the reason and the advice can explain the alert
	Processes  []Process `json:"processes,omitempty"`
	MutedUntil time.Time `json:"mutedUntil,omitzero"` // zero if the mute has ended

	WouldAdd   *api.AlertChange `json:"wouldAdd,omitempty"`   // what its first command that allows calls would add
	AlsoBlocks []api.PreviewRow `json:"alsoBlocks,omitempty"` // the other observed calls that denying its own would stop

	// These are about all alerts of the result, and only the first has them.
	Timeline *Timeline `json:"timeline,omitempty"`
	Captures []Capture `json:"captures,omitempty"`
}

// Calls describes an alert that the commands of its advice decide.
type Calls struct {
	Client  string   `json:"client"`
	Outcome string   `json:"outcome"` // such as "was blocked"
	State   string   `json:"state"`   // denied, new, or allowed by now
	List    []Call   `json:"list"`
	Causes  []string `json:"causes,omitempty"` // the changes that began to deny them

	Advice []advice.Advice `json:"advice,omitempty"` // the part of details.advice that is still of use

	AcceptsPrograms bool `json:"acceptsPrograms,omitempty"` // allowing them also accepts programs that were not in the image
}

// The values of Calls.State.
const (
	callsDenied  = "denied"
	callsNew     = "new"
	callsAllowed = "allowed"
)

// Call is one server and port of [Calls].
type Call struct {
	Server string `json:"server"`
	Port   string `json:"port"`
	Note   string `json:"note,omitempty"` // how it differs from the others
}

// Process is a program that made calls.
type Process struct {
	Summary string `json:"summary,omitempty"` // empty if the program is unknown
	Details string `json:"details,omitempty"` // empty if Summary has them
}

// incidentOf describes the alerts that share an ID. A failed query only leaves out its part.
func (a *app) incidentOf(ctx context.Context, list []alert.Alert) []ShownAlert {
	out := make([]ShownAlert, len(list))
	for i := range list {
		al := &out[i]
		*al = shownAlert(a.Platform(), list[i])
		if len(callsOf(&al.Alert)) > 0 || slices.ContainsFunc(adviceOf(&al.Alert), hasPurpose(advice.Allow, advice.Apply)) {
			a.addEffects(ctx, al)
		}
		if isDecidable(&al.Alert) {
			al.Calls = describeCalls(a.Platform(), &al.Alert)
		}
	}
	out[0].Timeline = timelineOf(a.Platform(), list)
	out[0].Captures = a.firstPackets(ctx, list)
	return out
}

func shownAlert(p cli.Platform, al alert.Alert) ShownAlert {
	out := ShownAlert{Alert: withInvokedAdvice(p, al), Processes: processesOf(&al)}
	if al.Details != nil && al.Details.Muted.After(time.Now()) {
		out.MutedUntil = al.Details.Muted
	}
	return out
}

// ownID returns the ID in the commands of an alert, which may differ from that of its incident.
func ownID(al *alert.Alert) string { return cmp.Or(al.Details.ClientID, al.ID) }

func adviceOf(al *alert.Alert) []advice.Advice { return cmp.Or(al.Details, &alert.Details{}).Advice }

func hasPurpose(purposes ...advice.Purpose) func(advice.Advice) bool {
	return func(x advice.Advice) bool { return slices.Contains(purposes, x.Purpose) }
}

// isDecidable reports whether the calls and the commands of an alert say all about it. Another one has a special cause, such
// as a Deny rule, a quarantine or an expired DNS response, or comes from a daemon that states no purposes.
func isDecidable(al *alert.Alert) bool {
	calls := callsOf(al)
	if len(calls) == 0 || slices.ContainsFunc(calls, func(e alert.Edge) bool { return e.SharedWith != "" }) {
		return false
	}

	// A special cause leaves "allow" as the only command. An outage is ordinary, although it cannot be denied.
	list := al.Details.Advice
	isOrdinary := al.Details.Cause != "" || slices.ContainsFunc(list, hasPurpose(advice.Deny, advice.Inspect))
	return isOrdinary && slices.ContainsFunc(list, hasPurpose(advice.Allow))
}

func describeCalls(p cli.Platform, al *alert.Alert) *Calls {
	edges := callsOf(al)
	out := &Calls{Client: callerOf(p, al, edges), Outcome: cmp.Or(blocked(al), "was let through"), State: callsDenied}
	switch {
	case !edges[0].Passed.IsZero():
		out.State = callsAllowed
	case al.Kind == alert.NewEdge:
		out.State = callsNew
	}
	offersPrograms := len(al.Details.Changes) > 0 && !slices.ContainsFunc(al.Details.Edges, alert.Edge.OnlyProgram) // see [alert.Alert.Choices]
	out.AcceptsPrograms = out.State != callsAllowed && offersPrograms && al.Client.Service != policy.NetworkWorld

	for _, e := range edges {
		server := cmp.Or(e.Name, endName(p, e.Server))
		out.List = append(out.List, Call{Server: server, Port: cli.PortOf(e.Protocol.String(), e.Port), Note: noteOf(al, e)})
		if e.Until != "" && e.Passed.IsZero() {
			out.Causes = appendNew(out.Causes, e.Until)
		}
	}

	// This output lists the calls itself, and those that are allowed need no decision.
	show := p.Invoked(command.ShowAlert(ownID(al)).String())
	out.Advice = slices.DeleteFunc(slices.Clone(al.Details.Advice), func(x advice.Advice) bool {
		return x.Command == show || out.State == callsAllowed && x.Purpose != advice.Quarantine
	})
	return out
}

func noteOf(al *alert.Alert, e alert.Edge) string {
	switch {
	case !e.Passed.IsZero():
		return ""
	case e.Quarantined:
		return "blocked by a quarantine"
	case e.DeniedByRule:
		return "a Deny rule matches it, so no command below allows it"
	case e.AlsoQuarantined:
		return "its server was also in quarantine"
	case e.OnlyProgram():
		return "this call is allowed, but its program was not in the image"
	case e.NameMissed:
		return "its lookup may have been missed while the daemon was down; restart the client instead of allowing it"
	case blocked(al) != "" && e.Verdict != policy.Deny:
		return "let through"
	}
	return ""
}

// processesOf describes the distinct processes that made the calls of an alert.
func processesOf(al *alert.Alert) (out []Process) {
	all := []*flow.Process{al.Client.Process}
	for _, e := range cmp.Or(al.Details, &alert.Details{}).Edges {
		all = append(all, e.Process)
	}

	for _, p := range all {
		if p == nil {
			continue
		}
		described := Process{Summary: p.Command, Details: p.String()}
		switch {
		case p.NotInImage != "" || p.Container != "" || p.Sidecar != "": // an investigation needs all of it
			described = Process{Summary: p.String()}
		case p.Command != "" && p.User != "":
			described.Summary += ", running as " + p.User
		}
		if !slices.Contains(out, described) {
			out = append(out, described)
		}
	}
	return out
}
