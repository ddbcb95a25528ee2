package alert

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/program"
)

// This file fills [Details.Advice]. An alert is stored with the commands that its first event suggested. Those that decide
// it are added for each delivery, because its ID and its connections change.

// maxOwnAdvice limits the commands of an alert that another node has shared. A loss of protection can need that many.
const maxOwnAdvice = 20

// Suggest adds a command to [Details.Advice], and returns it for the sentence in [Alert.Advice].
func (a *Alert) Suggest(c command.Command, purpose advice.Purpose, services ...string) string {
	a.addAdvice(advice.Advice{Command: c.String(), Purpose: purpose, Services: services})
	return c.String()
}

func (a *Alert) addAdvice(list ...advice.Advice) {
	a.Details = cmp.Or(a.Details, &Details{})
	a.Details.Advice = slices.Concat(a.Details.Advice, list) // copies of the alert share the old array
}

// offered returns the edges that the suggested commands decide.
func (d *Details) offered() []Edge {
	return slices.DeleteFunc(d.decidable(), func(e Edge) bool { return e.DeniedByRule || e.NameMissed || e.OnlyProgram() })
}

// Choices returns the subjects for each command that would allow or deny the alert. Each choice has one client, because
// the outside clients of a port, or the clients of an incident, may be both friends and intruders.
func (a *Alert) Choices() (choices [][]string) {
	if a.Details == nil || !a.allowable() || len(a.Details.Edges) == 0 {
		return [][]string{a.Subjects()}
	}
	edges := a.Details.offered()
	if len(edges) == 0 {
		return nil
	}

	var clients []netip.Addr
	for _, e := range edges {
		for _, client := range e.deniedClients() {
			if !slices.Contains(clients, client) && len(clients) < maxListedSubjects {
				clients = append(clients, client)
			}
		}
	}
	for _, client := range clients {
		own := slices.DeleteFunc(slices.Clone(edges), func(e Edge) bool { return !slices.Contains(e.deniedClients(), client) })
		choices = append(choices, append(edgeSubjects(own), clientSubject(client)))
	}
	if len(choices) > 0 {
		return choices
	}

	subjects := slices.Concat(edgeSubjects(edges), a.otherSubjects())
	if slices.ContainsFunc(a.Details.Edges, Edge.OnlyProgram) { // deciding the other calls must not accept that program
		subjects = slices.DeleteFunc(subjects, func(s string) bool { return s == program.Subject })
	}
	if a.Details.BeginsIncident {
		subjects = append(subjects, clientPrefix+a.Client.Service)
	}
	return [][]string{subjects}
}

func edgeSubjects(edges []Edge) (subjects []string) {
	for _, e := range edges {
		subjects = command.Merge(subjects, e.subject(serverName(e)))
	}
	return subjects
}

// firstChoice returns the subjects of the commands in [Alert.Advice].
func (a *Alert) firstChoice() []string {
	if choices := a.Choices(); len(choices) > 0 {
		return choices[0]
	}
	return nil
}

// shownSubjects returns subjects with the display names of their services.
func (a *Alert) shownSubjects(subjects []string) []string {
	shown := map[string]string{clientPrefix + a.Client.Service: clientPrefix + a.Client.service()}
	for _, e := range a.Details.Edges {
		shown[e.subject(serverName(e))] = e.subject(shownServer(e))
	}

	out := make([]string, len(subjects))
	for i, subject := range subjects {
		out[i] = cmp.Or(shown[subject], subject)
	}
	return out
}

// adviseDecisions adds the commands of the current remedy. If its sentence only refers to "bulkhead alerts show", it
// also adds those that that command prints.
func (a *Alert) adviseDecisions() {
	r := a.currentRemedy()
	if a.OnlyQuarantined() {
		a.Suggest(command.Quarantines(), advice.Inspect)
	}
	if !r.allow && !r.show {
		return
	}
	if r.show || len(a.firstChoice()) > maxListedSubjects {
		a.Suggest(command.ShowAlert(a.ID), advice.Inspect)
	}

	// The calls of an outage have worked before, so they are not offered for denial.
	mayDeny := a.allowable() && !a.isOutage() && a.obstacle() == "" && (r.block || r.show || a.Fix != "")
	for _, subjects := range a.Choices() {
		shown, calls := a.shownSubjects(subjects), a.callsOf(subjects)
		allow := advice.Advice{Command: command.AllowAlert(a.ID, shown...).String(), Purpose: advice.Allow, Calls: calls}
		switch {
		case len(a.Details.Frames) > 0: // a policy grants the source addresses
			allow.Purpose, allow.Services = advice.Apply, []string{a.Client.Service}
		case len(calls) == 0: // it accepts changes of the network setup
			allow.Purpose, allow.Services = advice.Record, []string{a.Client.Service}
		}
		a.addAdvice(allow)
		if mayDeny {
			a.addAdvice(advice.Advice{Command: command.DenyAlert(a.ID, shown...).String(), Purpose: advice.Deny, Calls: calls})
		}
	}
}

// WithdrawDenials removes each advice to deny from a delivered alert if that command would be refused. isRefused gets the
// part of the alert that the command selects.
func (a *Alert) WithdrawDenials(isRefused func(part *Alert) bool) {
	if a.Details == nil || !slices.ContainsFunc(a.Details.Advice, func(x advice.Advice) bool { return x.Purpose == advice.Deny }) {
		return
	}
	d := a.Details
	id := cmp.Or(d.ClientID, a.ID)
	for i, subjects := range a.Choices() {
		if part := a.Only(subjects...); !isRefused(&part) {
			continue
		}
		shown := command.DenyAlert(id, a.shownSubjects(subjects)...).String()
		d.Advice = slices.DeleteFunc(d.Advice, func(x advice.Advice) bool { return x.Command == shown })
		d.Undeniable = d.Undeniable || i == 0

		if at := slices.Index(d.Commands, command.DenyAlert(id, subjects...).String()); at >= 0 { // the sentence has it too
			d.Commands = slices.Delete(d.Commands, at, at+1)
			again := *a
			again.ID = id
			a.Advice = again.forDelivery().Advice
		}
	}
}

// callsOf returns the calls that a command with some subjects decides. It selects them as that command does.
func (a *Alert) callsOf(subjects []string) (calls []advice.Call) {
	for _, e := range a.Only(subjects...).Details.Edges {
		call := advice.Call{Client: a.Client.Service, Server: serverName(e), Protocol: e.Protocol.String(), Port: e.Port}
		if clients := e.Clients.List(); len(clients) > 0 {
			call.Client = clients[0].String()
		} else if a.Client.Service == "world" && a.Client.Addr.IsValid() { // recorded by an earlier version
			call.Client = a.Client.Addr.String()
		}
		calls = append(calls, call)
	}
	return calls
}
