package observe

import (
	"fmt"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// rescanPorts is the number of further closed ports at which a workload has scanned again.
const rescanPorts = 5

// alertHeldLocked raises one alert for each local workload that is learning and has newly suspicious edges.
func (ob *Observer) alertHeldLocked() {
	rv := &ob.review
	newlyHeld, later := ob.stillHeld(rv.unreported)
	alerts := ob.heldAlerts(newlyHeld)
	words := directory.WordsOf(ob.index.View())
	for _, p := range rv.probes {
		if rv.alertedAbout(p) || !ob.learns(p.Service) || ob.dataplane.Find(p.Client.String()) == nil {
			continue
		}
		a := ob.alertFor(alerts, p.Client, p.Service)
		a.Kind = alert.PortScan
		a.Severity = alert.High
		a.Server = alert.Party{Service: p.Server.String(), Addr: p.Server.Addr} // a held call may have another one
		a.Protocol, a.Port, a.Ports = identity.AnyProtocol, 0, p.Ports
		a.First, a.Last = p.First, p.Last
		if rv.lastReport(p) != nil { // the new attempts are another scan if the earlier one was acknowledged
			a.First = p.Last
		}
		a.Reason = fmt.Sprintf("%s tried %d closed ports during learning, starting with %s",
			words.Choose(p.Client.String(), p.Client.Name), p.Ports, words.End(p.Server.String()))
	}
	for _, a := range alerts {
		switch held := a.Count; {
		case a.Kind == alert.PortScan && held > 0:
			a.Reason += fmt.Sprintf("; %d other connections from that time are held back", held)
		case held > 1:
			a.Reason += fmt.Sprintf("; %d more like it", held-1)
		}
		a.Count = max(a.Count, 1)
		ob.alerts.Send(*a)
	}
	rv.unreported = later
	rv.reported = rv.probes
	rv.reportAt = time.Time{}
	if len(later) > 0 {
		rv.reportAt = time.Now().Add(heldBatchDelay)
	}
}

// heldAlerts returns an alert for each client workload. It describes the first of its held edges, and counts all.
func (ob *Observer) heldAlerts(held []flow.Edge) map[flow.Member]*alert.Alert {
	alerts := map[flow.Member]*alert.Alert{}
	words := directory.WordsOf(ob.index.View())
	for i := range held {
		e := &held[i]
		if !ob.needsHeldAlert(e) {
			continue
		}
		a := ob.alertFor(alerts, e.Clients.Items[0].What, e.Client.Service)
		if a.Count == 0 {
			a.Server = alert.Party{Service: e.Server.String(), Addr: e.Server.Addr}
			a.Protocol = e.Protocol
			a.Port = e.Port
			a.First = e.First
			a.Reason = fmt.Sprintf("%s → %s %s is held back while learning: %s",
				words.End(e.Client.String()), words.End(e.Server.String()), flow.PortName(e.Protocol, e.Port), e.Held)
		}
		a.Count++
		a.Last = ordered.Later(a.Last, e.Last)
	}
	return alerts
}

// needsHeldAlert reports whether the client of a held edge is a local workload that is learning. Outside mode learn, an edge
// that a rule allows needs no alert.
func (ob *Observer) needsHeldAlert(e *flow.Edge) bool {
	localClient := e.Client.Kind == identity.Pod && e.AtClient.Heard != 0 && len(e.Clients.Items) > 0
	if !localClient || !ob.learns(e.Client.Service) {
		return false
	}
	return ob.desired.Snapshot().Modes.Of(e.Client.Service) == policy.Learn || !ob.hasRule(ob.index.View(), e)
}

// alertFor returns the alert of a client workload, after adding it to alerts if it has none.
func (ob *Observer) alertFor(alerts map[flow.Member]*alert.Alert, client flow.Member, service identity.Service) *alert.Alert {
	if alerts[client] == nil {
		name := directory.WordsOf(ob.index.View()).Service(service)
		a := &alert.Alert{
			Kind:     alert.NewEdge,
			Severity: alert.Medium,
			Node:     ob.cfg.Node,
			Verdict:  policy.Allow,
			Time:     ob.now(),
			Client:   alert.Party{Service: service.String(), Workload: client.String()},
		}
		a.Advice = "allow or deny the held calls: " + a.Suggest(command.Review(name), advice.Inspect)
		alerts[client] = a
	}
	return alerts[client]
}

// stillHeld drops edges that are no longer held and defers those that the node of the server has not reported.
func (ob *Observer) stillHeld(list []flow.Edge) (held, later []flow.Edge) {
	if len(list) == 0 {
		return nil, nil
	}
	byKey := map[flow.Key]*flow.Edge{}
	edges := ob.AllEdges().Edges()
	for i := range edges {
		byKey[edges[i].Key] = &edges[i]
	}
	for _, e := range list {
		current := byKey[e.Key]
		if current == nil || !current.Waits() {
			continue
		}
		if isForeign(&current.Process) {
			continue // its alert was raised already, and names the replica that runs the program
		}
		serverSilent := current.Server.Kind == identity.Pod && current.AtServer == (flow.Tally{})
		if serverSilent && ob.now().Sub(e.First) < heldServerWait {
			later = append(later, e)
		} else {
			held = append(held, e)
		}
	}
	return held, later
}

// alertedAbout reports whether an alert was already raised for a scanning workload, which has not scanned again since.
func (rv *review) alertedAbout(p flow.Probe) bool {
	last := rv.lastReport(p)
	return last != nil && p.Ports < last.Ports+rescanPorts
}

// lastReport returns the state of a workload's scan at the last alerts, or nil.
func (rv *review) lastReport(p flow.Probe) *flow.Probe {
	if i := slices.IndexFunc(rv.reported, func(o flow.Probe) bool { return o.Client == p.Client }); i >= 0 {
		return &rv.reported[i]
	}
	return nil
}
