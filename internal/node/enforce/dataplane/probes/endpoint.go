package probes

import (
	"cmp"
	"sync/atomic"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/monitor"
)

// Endpoint sends and receives the probes of one workload while it has rules. It implements [monitor.Monitor]; its other
// methods are safe for concurrent use.
type Endpoint struct {
	scope  monitor.Scope
	tracer *Tracer
	ns     atomic.Pointer[firewall.Namespace] // nil before the first rules and after Stop
}

// New returns the Endpoint of a workload.
func New(scope monitor.Scope, tracer *Tracer) *Endpoint {
	return &Endpoint{scope: scope, tracer: tracer}
}

// Send opens a trace and passes it to run, which registers and sends the probe. server is nil unless it is a local
// workload.
func (e *Endpoint) Send(server *Endpoint, p firewall.Probe, run func(*firewall.Trace) error) error {
	e.tracer.tracing.Lock()
	defer e.tracer.tracing.Unlock()
	var to *firewall.Namespace
	from, err := e.namespace()
	if err == nil && server != nil {
		to, err = server.namespace()
	}
	if err != nil {
		return err
	}
	trace, err := firewall.OpenTrace(from, to, p)
	if err != nil {
		return api.Errorf(api.BadRequest, "%v", err)
	}
	return cmp.Or(run(trace), trace.Close())
}

func (e *Endpoint) namespace() (*firewall.Namespace, error) {
	if ns := e.ns.Load(); ns != nil {
		return ns, nil
	}
	return nil, api.Errorf(api.NotFound, "workload %s has no rules", e.scope)
}

// Applied makes the workload available for traces.
func (e *Endpoint) Applied(ns *firewall.Namespace) { e.ns.Store(ns) }

// Poll does nothing.
func (e *Endpoint) Poll(*firewall.Namespace, monitor.Due) {}

// Stop rejects further traces, and abandons one that waits for a probe from another node.
func (e *Endpoint) Stop(bool) {
	e.ns.Store(nil)
	e.tracer.abandon(func(a *arrival) bool { return a.at == e })
}

// Close does nothing.
func (e *Endpoint) Close() error { return nil }
