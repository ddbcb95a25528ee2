package observe

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/procinfo"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// report passes an event on to the counters, the history, alerting and the live flows.
func (ob *Observer) report(e *Event, findings Findings) {
	if e.counted {
		ob.hooks.Counted(e.observation())
	}
	row := ob.remember(e)
	if e.ends != retryToEnded {
		ob.count(&e.Record)
	}
	for _, a := range findings.Alerts {
		ob.alerts.Send(a)
	}
	ob.reportSharedAddress(e)
	if e.Kind == flow.Usage {
		return
	}
	if isForeign(e.Process) {
		ob.foreign.note(e.Process, &e.Record)
	}
	c := ob.caseOf(e, findings)
	if !ob.openMissed(&c) && e.ends != retryToEnded && !refusedByProxy(e.view, &c) {
		ob.reportCase(&c, e.Connection())
	}
	if e.ends != running {
		ob.noteRetry(e.id, &e.Record)
	}
	ob.flows.Add(row)
}

// observation describes an event for rule counters and shadows. They are about policies, so a quarantine is ignored.
func (e *Event) observation() Observation {
	decision := e.Decision
	if e.State.SetOf(e.id) != e.State.Policies.Set || decision.Side(e.Record.Direction).Rule == state.RefusalRule {
		decision = evaluate(e.State.WithoutQuarantines(), &e.Call)
	}
	return Observation{
		Policies:   e.State.Policies,
		View:       e.view,
		Workload:   e.Workload,
		Record:     e.Record,
		Connection: e.Connection(),
		Edge:       e.Sighting.Key,
		Decision:   decision.Side(e.Record.Direction),
	}
}

// Case describes an event for the text of an alert.
func (e *Event) Case() alert.Case {
	c := alert.Case{
		Record:     e.Record,
		Workload:   e.Workload,
		Client:     e.Client,
		Server:     e.Server,
		Names:      e.names,
		Backends:   e.Backends,
		Sighting:   e.Sighting,
		ClientMode: e.ClientMode,
		ServerMode: e.ServerMode,
		Process:    e.Process,
		Repeat:     e.Record.Repeat,
		Known:      !e.Unfamiliar && e.ends != deniedToEnded,
		Baseline:   e.LackedBy,
	}
	c.Record.Event = e.Kind
	if opens(e.Kind) {
		c.Decision = e.Decision
		c.ClientQuarantined = e.isQuarantined(e.Client) || e.Decision.Egress.Rule == state.RefusalRule
		c.ServerQuarantined = e.isQuarantined(e.Server) && e.Client.Kind != identity.Node // policy decides about the node
	}
	if i := slices.Index(e.names, e.Sighting.Key.Server.Name); i > 0 { // an alert shows the first name
		c.Names = slices.Concat(e.names[i:i+1], e.names[:i], e.names[i+1:])
	}
	return c
}

func (e *Event) isQuarantined(p identity.Peer) bool {
	return p.Kind == identity.Pod && p.Workload != nil && e.State.QuarantineOf(p.Workload) != nil
}

// caseOf returns the case of an event with the context that is needed to classify it.
func (ob *Observer) caseOf(e *Event, findings Findings) alert.Case {
	c := e.Case()
	c.NewHost = findings.NewHost
	c.NodeCall = findings.NodeCall
	c.Held = ob.holdsForProgram(e)
	if isForeign(e.Process) {
		c.ProcessStarted = procinfo.Started(e.Process.PID)
	}
	c.Answer = e.reply == lateReply || e.reply == strayReply
	c.Elsewhere = e.reply == strayReply
	if e.Kind == flow.Spoof {
		c.OwnMAC = ob.dataplane.HasMAC(e.id, e.Record.SourceMAC)
		c.Configured = ob.dataplane.HasConfigured(e.id, e.Record.Client)
	}
	if opens(e.Kind) && e.Record.Direction == policy.Egress && e.Decision.Verdict != policy.Allow {
		c.Answer = c.Answer || ob.isReplyToKnownEdge(&e.Record, e.Client, e.Server)
		c.Expired = ob.expiredName(e)
	}
	if c.Record.Stopped() || !c.Known {
		c.Worked = ob.worked(&c)
		c.Answered = e.answered()
		c.NameMissed = ob.mayHaveMissedName(e)
		if w := e.Client.Workload; w != nil {
			c.RunOf = directory.GuessedJob(e.view, w.Service)
		}
	}
	return c
}

// answered reports whether the connection passed and was not refused, according to its reporting end.
func (e *Event) answered() bool {
	passed := outcome(&e.Call, &e.Evaluation, &e.Lesson) != policy.Deny
	return passed && e.reporter != nil && e.Server.Kind == identity.Pod && e.reporter.Accepted(&e.Record)
}

// isReplyToKnownEdge reports whether a datagram comes from a port that its receiver is known to call, which makes it a reply.
func (ob *Observer) isReplyToKnownEdge(r *flow.Record, client, server identity.Peer) bool {
	if r.Protocol != identity.UDP || r.ClientPort == 0 {
		return false
	}
	reverse := flow.Key{Client: flow.EndOf(server), Server: flow.EndOf(client), Protocol: r.Protocol, Port: r.ClientPort}
	e, known := ob.Graph.Edge(reverse)
	return known && e.Allowed()
}

// expiredName returns the name under which policy would allow a call to an outside host if the client had resolved it
// again. The name comes from the client or from another workload of its service.
func (ob *Observer) expiredName(e *Event) string {
	if e.reporter == nil || e.Server.Kind != identity.World {
		return ""
	}
	names := []string{e.reporter.DNSNames().Expired(e.Record.Server), e.Sighting.Key.Server.Name}
	for _, other := range ob.dataplane.Workloads() {
		known := other.DNSNames().Of(e.Record.Server)
		if len(known) > 0 && ob.dataplane.ServiceOf(other) == ob.dataplane.ServiceOf(e.reporter) {
			names = append(names, known...)
		}
	}
	conn := e.Connection()
	for _, name := range names {
		conn.Names = []string{name}
		if name != "" && e.State.Decide(conn).Verdict == policy.Allow {
			return name
		}
	}
	return ""
}
