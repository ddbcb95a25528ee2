package query

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A trace across nodes has three steps. The client's node announces the probe, and the server's node starts to listen
// for it. The client's node sends it. The server's node then reports which rules it met.

// announceWait leaves time to send the probe and respond if the server's node is unreachable.
const announceWait = fanout.Deadline / 2

// remoteTrace is the part of a trace that runs on other nodes.
type remoteTrace struct {
	q        *Service
	node     string   // of the server, if that is a workload of another node
	backends []string // the other nodes that run backends, if the server is a Service
	expected dataplane.Expected
	err      error // why the server's node could not trace the probe
}

func (q *Service) newRemoteTrace(view *identity.View, c policy.Connection, p firewall.Probe) *remoteTrace {
	t := &remoteTrace{q: q, expected: dataplane.Expected{Probe: p}}
	if w := c.Server.Workload; w != nil && !w.HostNetwork && q.nodeOf(w) != q.Config.Node {
		t.node = w.Node
		t.expected.Workload = w.Namespace + "/" + w.Name
	}
	for _, b := range view.Backends(identity.VIPKey{Addr: p.Server, Protocol: p.Protocol, Port: p.Port}) {
		if node := q.nodeOf(b.Workload); node != q.Config.Node && !slices.Contains(t.backends, node) {
			t.backends = append(t.backends, node)
		}
	}
	return t
}

// hasRemoteServer reports whether the server is a workload of another node.
func (t *remoteTrace) hasRemoteServer() bool { return t.node != "" }

// announce tells the other nodes to expect the probe, so that they do not record it as real traffic of the client. It
// runs before the probe is sent.
func (t *remoteTrace) announce(ctx context.Context, clientPort uint16) {
	ctx, cancel := context.WithTimeout(ctx, announceWait)
	defer cancel()
	t.expected.ClientPort = clientPort
	if t.hasRemoteServer() {
		_, t.err = t.q.calls.expect.On(ctx, t.node, t.expected)
	}
	fanout.Each(ctx, t.backends, func(ctx context.Context, node string) {
		_, _ = t.q.calls.expect.On(ctx, node, t.expected) // at worst, the node records one connection
	})
}

// finish replaces the server's steps with those that its node observed.
func (t *remoteTrace) finish(ctx context.Context, out *api.Trace) {
	if !t.hasRemoteServer() {
		return
	}
	var steps [2]api.TraceStep
	if t.err == nil {
		steps, t.err = t.q.calls.arrival.On(ctx, t.node, t.expected)
	}
	if t.err != nil {
		out.Missing = append(out.Missing, fanout.Missing(t.node, t.err))
		return
	}
	copy(out.Steps[firewall.AtServerGuard:], steps[:])
}

func (q *Service) expectProbe(ctx context.Context, e dataplane.Expected) (struct{}, error) {
	return struct{}{}, q.Dataplane.ExpectProbe(ctx, e)
}

func (q *Service) probeArrival(ctx context.Context, e dataplane.Expected) ([2]api.TraceStep, error) {
	traced, err := q.Dataplane.ProbeArrival(ctx, e)
	return [2]api.TraceStep(traceSteps(q.Config.Node, traced)[firewall.AtServerGuard:]), err
}

// followBackend traces a second probe to the backend that the node selected for the first, and takes the server's steps
// from it. The backend is not known before the first probe is sent.
func (q *Service) followBackend(ctx context.Context, out *api.Trace, view *identity.View, c policy.Connection, backend netip.Addr) {
	backends := view.Backends(identity.VIPKey{Addr: c.Server.Addr, Protocol: c.Protocol, Port: c.Port})
	i := slices.IndexFunc(backends, func(b identity.Backend) bool { return slices.Contains(b.Workload.Addrs, backend) })
	if i < 0 || out.Outcome != api.FatePass {
		return
	}
	if backends[i].Workload.HostNetwork || backend == c.Client.Addr {
		return
	}
	c.Server = view.Peer(backend)
	c.Port = backends[i].Port
	var direct api.Trace
	if err := q.sendTrace(ctx, &direct, view, c); err != nil {
		out.Notes = append(out.Notes, fmt.Sprintf("the backend's rules were not traced: %v", err))
		return
	}
	if direct.Steps[firewall.AtClient].Fate != api.FatePass {
		out.Notes = append(out.Notes, "the backend's rules were not traced: the client may reach it only through the Service")
		return
	}
	copy(out.Steps[firewall.AtServerGuard:], direct.Steps[firewall.AtServerGuard:])
	out.Outcome = direct.Outcome
	out.Agrees = out.Agrees && direct.Agrees
	out.Missing = direct.Missing
	out.Notes = append(out.Notes, "the server's steps are those of a second packet, sent directly to that backend")
}
