package observe

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/aligned"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/procinfo"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The kernel logs only the first call of a minute to each server, and none from before the adoption. The open connections
// show the other calls of programs that were not in the image.

const (
	// programsEvery is the interval at which open connections are checked.
	programsEvery = 30 * time.Second
	// maxReportedCalls limits the calls that are remembered. A further one is counted again in its alert at each check.
	maxReportedCalls = 4096
)

// foreignPrograms is the state of that check.
type foreignPrograms struct {
	procinfo.Foreign
	wake chan struct{} // requests a check

	mu                sync.Mutex
	current, previous map[programCall]bool // the calls that were seen since the start of the last check, and before it
}

type programCall struct {
	pid    int
	server netip.AddrPort
}

// note records the call of a process, and reports whether it is new.
func (f *foreignPrograms) note(p *flow.Process, r *flow.Record) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	call := programCall{p.PID, netip.AddrPortFrom(r.Server, r.Port)}
	known := f.current[call] || f.previous[call]
	if len(f.current) < maxReportedCalls {
		f.current[call] = true
	}
	return !known
}

// age forgets the calls that the last check did not see.
func (f *foreignPrograms) age() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.previous, f.current = f.current, map[programCall]bool{}
}

// routinePrograms checks the open connections until ctx ends.
func (ob *Observer) routinePrograms(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-ob.foreign.wake:
		case <-aligned.Tick(programsEvery):
		}
		ob.checkPrograms()
	}
}

func (ob *Observer) checkPrograms() {
	var ids, namespaces []string
	for _, w := range ob.dataplane.Workloads() {
		if !ob.setup.AcceptsPrograms(ob.dataplane.ServiceOf(w)) {
			ids = append(ids, w.ID())
			namespaces = append(namespaces, w.Record().NetNS)
		}
	}
	ob.foreign.age()
	for i, calls := range ob.foreign.OpenCalls(namespaces) {
		for _, c := range calls {
			ob.reportOpenCall(ids[i], c)
		}
	}
}

// reportOpenCall raises the alert for an open connection. It adds no connection to the graph or the history, which have
// counted it already.
func (ob *Observer) reportOpenCall(id string, open procinfo.ForeignCall) {
	call := ob.identify(id, flow.Record{
		Time:      ob.now(),
		Workload:  id,
		Event:     flow.Usage,
		Direction: policy.Egress,
		Client:    open.Client,
		Server:    open.Server,
		Protocol:  identity.TCP,
		Port:      open.Port,
		Verdict:   policy.Allow,
		Late:      true,
		Activity:  1,
	})
	if call.Workload == nil || !call.isEvidence() {
		return
	}
	e := Event{call, ob.decide(&call), Lesson{Kind: flow.NewConnection, Process: procinfo.NameSidecar(open.Process, id)}}
	e.Sighting, _ = ob.addToGraph(&call, &e.Evaluation)
	if _, known := ob.Graph.Edge(e.Sighting.Key); open.Guessed && !known {
		return // the program may be a server that has closed its listener
	}
	if ob.learns(call.Workload.Service) {
		ob.openedBy(e.Sighting, open.Process)
	}

	e.ClientMode = modeOfEnd(e.State, e.Sighting.Key.Client, call.Client)
	e.ServerMode = modeOfEnd(e.State, e.Sighting.Key.Server, call.Server)
	if outcome(&call, &e.Evaluation, &e.Lesson) == policy.Deny {
		// No end has blocked a connection that is open. The DNS response that allowed it may have expired, for example.
		e.ClientMode, e.ServerMode = policy.Learn, policy.Learn
	}
	if ob.foreign.note(open.Process, &call.Record) {
		ob.hooks.Report(ob.caseOf(&e, Findings{}), e.Connection())
	}
}

// holdsForProgram reports whether review holds the call of an event because of its program.
func (ob *Observer) holdsForProgram(e *Event) bool {
	k := e.Sighting.Key
	if !isForeign(e.Process) || k.Client == k.Server {
		return false
	}
	edge, _ := ob.Graph.Edge(k) // an unknown one has no process
	return ob.learns(k.Client.Service) && isForeign(&edge.Process) && edge.Decision.At.IsZero()
}

func isForeign(p *flow.Process) bool { return p != nil && p.NotInImage != "" }
