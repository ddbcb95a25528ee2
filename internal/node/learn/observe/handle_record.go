package observe

import (
	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// HandleRecord takes a flow record of a local workload through five stages: identify, decide, learn, detect and report.
// No stage modifies the result of an earlier one.
func (ob *Observer) HandleRecord(id string, r flow.Record) {
	call := ob.identify(id, r)
	if call.ends == reportedElsewhere {
		return
	}
	evaluation := ob.decide(&call)
	lesson := ob.learn(&call, &evaluation)
	if r.Event == flow.Usage && !lesson.counted && call.isEvidence() && ob.Relearns(lesson.Sighting.Key) {
		// The kernel does not log a call that it has logged recently, so only its counter shows that the edge is in use.
		r.Event = flow.NewConnection
		r.Count = 1
		ob.HandleRecord(id, r)
		return
	}
	if r.Late && !lesson.counted {
		return // it was already reported
	}
	event := Event{call, evaluation, lesson}
	findings := ob.detect(&event)
	ob.report(&event, findings)
}

// Call is a record with its ends, as of the time of its packet.
type Call struct {
	Record   flow.Record
	Workload *identity.Workload // the reporting end; nil if it is gone
	Client   identity.Peer
	Server   identity.Peer
	Backends []identity.Backend // if the server is a Service address

	id       string             // of the reporting end
	reporter dataplane.Workload // the rules and sockets of the reporting end; nil if it is gone
	view     *identity.View
	names    []string // by which the client resolved the server's address
	ends     endsState
	reply    replyKind

	unknownSender bool // the packet came from the address of an ended pod
}

// Evaluation is the result of evaluating policy for a call.
type Evaluation struct {
	State    *desired.Snapshot
	Decision policy.Decision // regardless of modes
	Waiver   flow.Waiver     // why the connection passed, if no permanent rule allows it
}

// Lesson is the result of adding a call to the graph and the baselines.
type Lesson struct {
	Sighting flow.Sighting
	// Kind is the event of the record. A usage record becomes NewConnection if it shows that a known host was reached
	// under a new name.
	Kind       flow.Event
	ClientMode policy.Mode      // of the edge's client, if the record opens a connection
	ServerMode policy.Mode      // of the edge's server, likewise
	Unfamiliar bool             // a locked baseline lacks the edge
	LackedBy   identity.Service // the service of that baseline
	Process    *flow.Process    // that opened the connection; nil if it was not looked up

	counted bool // the record counts in the graph
}

// Event is a record after the first three stages.
type Event struct {
	Call
	Evaluation
	Lesson
}

// Detector looks for one kind of anomaly. It runs on the path of every record, so it must not block or modify the event.
type Detector interface {
	Detect(*Event) Findings
}

// Findings are the anomalies of an event. The zero value has none.
type Findings struct {
	Alerts   []alert.Alert // are raised in addition to any alert about the connection itself
	NewHost  bool          // see [alert.Case]
	NodeCall bool          // likewise
}

// detect runs every detector.
func (ob *Observer) detect(e *Event) (all Findings) {
	for _, d := range ob.hooks.Detectors {
		found := d.Detect(e)
		all.Alerts = append(all.Alerts, found.Alerts...)
		all.NewHost = all.NewHost || found.NewHost
		all.NodeCall = all.NodeCall || found.NodeCall
	}
	return all
}

// Connection returns the call as the input of a policy evaluation.
func (c *Call) Connection() policy.Connection {
	return policy.Connection{Client: c.Client, Server: c.Server, Protocol: c.Record.Protocol, Port: c.Record.Port, Names: c.names}
}

// EndsRunning reports whether neither address belongs to a pod that has ended.
func (c *Call) EndsRunning() bool { return c.ends == running }

// key returns the edge between the ends of the call, regardless of names and backends.
func (c *Call) key() flow.Key {
	return flow.Key{Client: flow.EndOf(c.Client), Server: flow.EndOf(c.Server), Protocol: c.Record.Protocol, Port: c.Record.Port}
}

// opens reports whether an event is the first packet of a connection, allowed or not.
func opens(kind flow.Event) bool { return kind == flow.NewConnection || kind == flow.Denied }

// isFrame reports whether a record is about a frame that the guard caught, and not about a connection.
func isFrame(r *flow.Record) bool { return r.Event == flow.Spoof || r.Event == flow.Raw }

// outcome returns the strictest of the kernel's verdict and those of both ends under their modes.
func outcome(c *Call, r *Evaluation, l *Lesson) policy.Verdict {
	return min(c.Record.Verdict, desired.Outcome(r.Decision, l.ClientMode, l.ServerMode))
}
