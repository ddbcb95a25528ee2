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
	ns := audience(namespace)
	details := cmp.Or(a.Details, &Details{})
	edges := ns.visibleEdges(a.Client.Service, details.Edges)
	out := Alert{
		Time:      a.Time,
		Kind:      a.Kind,
		Severity:  a.Severity,
		Client:    a.Client,
		Server:    a.Server,
		Protocol:  a.Protocol,
		Port:      a.Port,
		Verdict:   a.Verdict,
		Count:     a.Count,
		First:     a.First,
		Last:      a.Last,
		Node:      a.Node,
		ID:        a.ID,
		Technique: a.Technique,
		Details:   &Details{Edges: edges, Acked: details.Acked, Muted: details.Muted},
	}
	out.Details.FirstLetThrough, out.Details.LastLetThrough = details.FirstLetThrough, details.LastLetThrough
	beganElsewhere := len(details.Affected) > 0 && ns.isForeign(a.Client.Service) // that service may be protected again
	if beganElsewhere || slices.ContainsFunc(details.Affected, ns.isForeign) {
		return ns.ownPartOfLoss(out, details.Affected)
	}
	if ns.owns(a.Client.Service) {
		out.Ports = a.Ports
	} else {
		out.Client.Process = nil
	}
	if !ns.owns(a.Client.Service) && !ns.owns(a.Server.Service) {
		// The alert's own fields describe a connection between other namespaces, so show an edge into this one instead.
		i := slices.IndexFunc(edges, func(e Edge) bool { return ns.owns(e.Server) })
		if i < 0 {
			return Alert{}, false
		}
		e := edges[i]
		out.Server = Party{Service: e.Server}
		out.Protocol = e.Protocol
		out.Port = e.Port
		out.Count = e.Count
		out.Verdict, out.First, out.Last = e.Verdict, e.First, e.Last
		out.Details.FirstLetThrough, out.Details.LastLetThrough = e.FirstLetThrough, e.LastLetThrough
	}
	switch {
	case ns.maySeeReason(a, details, edges):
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

// maxAffected and maxAffectedBytes limit [Details.Affected], so that the alert can still be shared with other nodes.
const (
	maxAffected      = 100
	maxAffectedBytes = 4 << 10
)

// AddAffected adds the services whose namespaces the field Affected lacks.
func (d *Details) AddAffected(services ...string) {
	for _, service := range services {
		namespace, _, _ := strings.Cut(service, "/")
		isListed := slices.ContainsFunc(d.Affected, audience(namespace).owns)
		fits := len(d.Affected) < maxAffected && len(strings.Join(d.Affected, ""))+len(service) <= maxAffectedBytes
		if !isListed && fits {
			d.Affected = append(slices.Clip(d.Affected), service)
		}
	}
}

// ownPartOfLoss rewrites an alert about a loss of protection in several namespaces, whose reason names all of them.
func (ns audience) ownPartOfLoss(a Alert, affected []string) (Alert, bool) {
	i := slices.IndexFunc(affected, ns.owns)
	if i < 0 {
		return Alert{}, false
	}
	a.Client = Party{Service: affected[i]}
	a.Reason = affected[i] + " has lost protection, together with services of other namespaces; only administrators can see the details"
	a.Title = TitleOf(&a)
	return a, true
}

// audience is the namespace whose users read an alert.
type audience string

// owns reports whether a service or policy is in the namespace.
func (ns audience) owns(name string) bool { return strings.HasPrefix(name, string(ns)+"/") }

// isForeign reports whether a service is in another namespace.
func (ns audience) isForeign(service string) bool {
	return strings.Contains(service, "/") && !ns.owns(service)
}

// visibleEdges returns the edges that involve the namespace, without their details about other namespaces.
func (ns audience) visibleEdges(alertClient string, edges []Edge) (visible []Edge) {
	for _, e := range edges {
		client := cmp.Or(e.Client, alertClient)
		if !ns.owns(client) && !ns.owns(e.Server) {
			continue
		}
		e.Until = ""
		e.Change = ""
		if ns.isForeign(client) || ns.isForeign(e.Server) {
			e.Reason = ""
		}
		if !ns.owns(client) {
			e.Process = nil
		}
		visible = append(visible, e)
	}
	return visible
}

// maySeeReason reports whether the reason of an alert reveals nothing about other namespaces. A reason may quote any policy
// of either end, and any edge of the alert.
func (ns audience) maySeeReason(a *Alert, details *Details, visible []Edge) bool {
	if details.ClientID != "" { // the alert is part of an incident, which another service may have started
		return false
	}
	violated := cmp.Or(a.Violated, legacyViolated(a.Breaks))
	if a.isConnection() && len(details.Edges) <= 1 && ns.owns(violated) {
		return true
	}
	if a.Kind == PortScan || !ns.owns(a.Client.Service) || ns.isForeign(a.Server.Service) {
		return false
	}
	hasForeignEnd := func(e Edge) bool { return ns.isForeign(e.Client) || ns.isForeign(e.Server) }
	return len(visible) == len(details.Edges) && !slices.ContainsFunc(visible, hasForeignEnd)
}
