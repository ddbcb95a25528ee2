package alert

import (
	"cmp"
	"slices"
	"strings"
)

// SeenFrom returns the part of an alert that the users of a namespace may see, or false if the
// alert does not concern that namespace. It omits connections between other namespaces, their
// processes and policies, and advice for administrators.
func (a *Alert) SeenFrom(namespace string) (Alert, bool) {
	own := func(service string) bool { return strings.HasPrefix(service, namespace+"/") }
	foreign := func(service string) bool { return strings.Contains(service, "/") && !own(service) }
	out := Alert{Time: a.Time, Kind: a.Kind, Severity: a.Severity, Client: a.Client, Server: a.Server, Protocol: a.Protocol, Port: a.Port,
		Verdict: a.Verdict, Count: a.Count, First: a.First, Last: a.Last, Node: a.Node, ID: a.ID, Technique: a.Technique, Details: &Details{}}
	details := cmp.Or(a.Details, &Details{})
	out.Details.Acked = details.Acked
	out.Details.Muted = details.Muted
	for _, e := range details.Edges {
		client := cmp.Or(e.Client, a.Client.Service)
		if !own(client) && !own(e.Server) {
			continue
		}
		e.Until = ""
		e.Change = ""
		if foreign(client) || foreign(e.Server) {
			e.Reason = ""
		}
		if !own(client) {
			e.Process = nil
		}
		out.Details.Edges = append(out.Details.Edges, e)
	}
	edges := out.Details.Edges
	if own(a.Client.Service) {
		out.Ports = a.Ports
	} else if out.Client.Process = nil; !own(a.Server.Service) {
		i := slices.IndexFunc(edges, func(e Edge) bool { return own(e.Server) })
		if i < 0 {
			return Alert{}, false
		}
		e := edges[i]
		out.Server = Party{Service: e.Server}
		out.Protocol = e.Protocol
		out.Port = e.Port
		out.Count = e.Count
	}

	// Keep the reason only if it reveals nothing about other namespaces: it may quote any policy of either end, and any
	// edge of the alert.
	violated := cmp.Or(a.Violated, legacyViolated(a.Breaks))
	single := a.isConnection() && len(details.Edges) <= 1 && own(violated)
	internal := own(a.Client.Service) && !foreign(a.Server.Service) && a.Kind != PortScan && len(edges) == len(details.Edges) &&
		!slices.ContainsFunc(edges, func(e Edge) bool { return foreign(e.Client) || foreign(e.Server) })
	switch {
	case details.ClientID == "" && (single || internal):
		out.Reason = a.Reason
		out.Breaks = a.Breaks
		out.Violated = a.Violated
	case a.isConnection() || a.Kind == PortScan:
		out.Reason = TitleOf(&out)
	default:
		out.Reason = strings.TrimSuffix(string(a.Kind)+": "+out.Client.Service+" → "+out.Server.Service, " → ")
	}
	out.Title = TitleOf(&out)
	return out, true
}
