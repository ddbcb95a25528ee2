package alert

import (
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/program"
)

// Subjects lists the parts of an alert that "bulkhead alerts allow" can still allow: connections ("shop/db:TCP/5432"),
// their first outside client ("from:198.51.100.7"), source addresses ("source:10.0.0.9") and changes of the network setup
// ("change:4kq2zt"). A command that names its subjects does not affect events that are added to the alert later.
func (a *Alert) Subjects() (out []string) {
	if a.Details == nil {
		return nil
	}
	add := func(subject string) {
		if !slices.Contains(out, subject) {
			out = append(out, subject)
		}
	}
	if a.allowable() {
		edges := a.Details.decidable()
		for _, e := range edges {
			add(e.subject(serverName(e)))
		}
		if len(edges) > 0 && edges[0].Clients != "" {
			add(clientSubject(edges[0].deniedClients()[0]))
		}
	}
	for _, subject := range a.otherSubjects() {
		add(subject)
	}
	return out
}

// otherSubjects returns the subjects that are no connections.
func (a *Alert) otherSubjects() (out []string) {
	if name := a.lookupSubject(); name != "" {
		out = append(out, name)
	}
	for _, f := range a.Details.Frames {
		if f.Kind != OtherFrame {
			out = command.Merge(out, f.subject())
		}
	}
	for _, change := range a.Details.Changes {
		out = command.Merge(out, changeSubject(change))
	}
	return out
}

// Only returns a copy of the alert with just the named subjects. The name of a server stands for all of its ports.
// Each edge of the copy has at most one outside client. A subject such as "from:shop/web" leaves nothing of the alerts of
// other clients.
func (a *Alert) Only(subjects ...string) Alert {
	if a.Details == nil {
		return *a
	}
	named := func(subject string) bool { return subject != "" && slices.Contains(subjects, subject) }
	// Subjects that name only clients select those clients on every edge.
	onlyClients := len(subjects) > 0
	for _, s := range subjects {
		onlyClients = onlyClients && strings.HasPrefix(s, clientPrefix)
	}
	isOwn := named(clientPrefix+a.Client.Service) || named(clientPrefix+a.Client.service())
	if !isOwn && slices.ContainsFunc(subjects, isServiceSubject) {
		subjects, onlyClients = nil, false
	}

	out := a.clone()
	if name := a.lookupSubject(); name != "" && !named(name) {
		out.Server.Name = ""
	}
	d := out.Details
	d.Edges = nil
	for _, e := range a.Details.Edges {
		names := []string{e.Server, e.Name, e.subject(e.Server), e.subject(serverName(e))}
		selected := onlyClients || slices.ContainsFunc(names, named)
		if a.allowable() && selected {
			d.Edges = append(d.Edges, e.byClient(subjects)...)
		}
	}
	d.Frames = slices.DeleteFunc(d.Frames, func(f Frame) bool { return !named(f.subject()) })
	d.Changes = slices.DeleteFunc(slices.Clone(d.Changes), func(change string) bool { return !named(changeSubject(change)) })
	return out
}

// allowable reports whether the edges of the alert can be allowed or blocked by command.
func (a *Alert) allowable() bool { return a.Kind == DeniedBy || a.Kind == NewEdge }

func (e Edge) subject(server string) string {
	return fmt.Sprintf("%s:%s/%d", server, e.Protocol, e.Port)
}

func (f Frame) subject() string {
	if f.Many {
		return "source:outside"
	}
	return "source:" + f.Source.String()
}

func changeSubject(change string) string {
	if change == program.Usual {
		return program.Subject
	}
	return "change:" + hashOf(change, 6)
}
