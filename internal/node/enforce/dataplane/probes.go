package dataplane

import (
	"context"
	"errors"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/probes"
)

// Expected announces a probe of another node.
type Expected = probes.Expected

// SendProbe runs one trace from a local workload. Before the probe is sent, it is registered and announce is called
// with its port.
func (dp *Manager) SendProbe(ctx context.Context, client, server identity.Peer, p firewall.Probe,
	announce func(context.Context, uint16)) (port uint16, traced firewall.Traced, err error) {
	var to *probes.Endpoint
	from, err := dp.probeEndpoint(ctx, resolve.EndName(client))
	if err == nil && server.Workload != nil && server.Workload.Local {
		to, err = dp.probeEndpoint(ctx, resolve.EndName(server))
	}
	if err != nil {
		return 0, traced, err
	}
	err = from.Send(to, p, func(t *firewall.Trace) (err error) {
		port = t.ClientPort
		dp.registerProbe(p, port)
		announce(ctx, port)
		traced, err = dp.backends.Trace(ctx, t, p)
		return err
	})
	if w := dp.ofPeer(client); w != nil && w.alertsShared(p) && traced.Steps[firewall.AtClient].Fate == firewall.Passed {
		traced.Steps[firewall.AtClient].Alerted = true
	}
	return port, traced, err
}

// ExpectProbe keeps a probe out of the flow log, and starts to trace it at its workload.
func (dp *Manager) ExpectProbe(ctx context.Context, e Expected) error {
	dp.registerProbe(e.Probe, e.ClientPort)
	if e.Workload == "" {
		return nil
	}
	to, err := dp.probeEndpoint(ctx, e.Workload)
	if err != nil {
		return err
	}
	return to.Expect(e)
}

// ProbeArrival ends the trace that ExpectProbe started, and returns its result.
func (dp *Manager) ProbeArrival(ctx context.Context, e Expected) (firewall.Traced, error) {
	return dp.monitoring.probes.Arrival(ctx, e)
}

func (dp *Manager) registerProbe(p firewall.Probe, clientPort uint16) {
	backends := dp.index.View().Backends(identity.VIPKey{Addr: p.Server, Protocol: p.Protocol, Port: p.Port})
	dp.monitoring.probes.Register(p, clientPort, dp.now(), backends...)
}

// probeEndpoint returns the endpoint of a workload once a reconcile that is in progress has finished.
func (dp *Manager) probeEndpoint(ctx context.Context, name string) (*probes.Endpoint, error) {
	w := dp.find(name)
	if w == nil {
		return nil, api.Errorf(api.NotFound, "workload %q: none of that name has rules on node %s", name, dp.cfg.Node)
	}
	err := w.withNamespace(ctx, func(*firewall.Namespace) error {
		if !w.Active().Valid {
			return api.Errorf(api.NotReady, "workload %s: its rules are not active yet", w)
		}
		return nil
	})
	if errors.Is(err, ErrWithdrawn) {
		err = api.Errorf(api.NotFound, "workload %s: %v", w, err)
	}
	return w.probes, err
}
