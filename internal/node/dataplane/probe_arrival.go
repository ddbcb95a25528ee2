package dataplane

import (
	"context"
	"errors"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

// arrivalKept limits how long this node listens for a probe whose sender does not ask for the result.
const arrivalKept = 20 * time.Second

// Expected announces a probe of another node.
type Expected struct {
	firewall.Probe
	ClientPort uint16
	Workload   string // namespace/name of the server; empty if the probe goes to a Service address and is not traced here
}

// arrival is the running trace of an expected probe. It holds traces.one until it is closed.
type arrival struct {
	*firewall.Arrival
	expected Expected
	expiry   *time.Timer
}

// ExpectProbe keeps a probe out of the flow log, and starts to trace it at its workload.
func (dp *Manager) ExpectProbe(ctx context.Context, e Expected) error {
	dp.traces.add(e.Probe, e.ClientPort, dp.now(), dp.index.View().Backends(identity.VIPKey{Addr: e.Server, Protocol: e.Protocol, Port: e.Port})...)
	if e.Workload == "" {
		return nil
	}
	to, err := dp.namespaceNamed(ctx, e.Workload)
	if err != nil {
		return err
	}
	if !dp.traces.one.TryLock() { // waiting would block two nodes that trace toward each other
		return api.Errorf(api.NotReady, "another trace is running there; try again")
	}
	opened, err := firewall.OpenArrival(to, e.Probe, e.ClientPort)
	if err != nil {
		dp.traces.one.Unlock()
		return err
	}
	dp.traces.mu.Lock()
	defer dp.traces.mu.Unlock()
	dp.traces.arrival = &arrival{opened, e, time.AfterFunc(arrivalKept, func() {
		if a := dp.traces.takeArrival(e); a != nil {
			defer dp.traces.one.Unlock()
			_ = a.Close() // the tables also end with their socket
		}
	})}
	return nil
}

// ProbeArrival ends the trace that ExpectProbe started, and returns its result.
func (dp *Manager) ProbeArrival(ctx context.Context, e Expected) (firewall.Traced, error) {
	a := dp.traces.takeArrival(e)
	if a == nil {
		return firewall.Traced{}, api.Errorf(api.NotFound, "it no longer listens for the packet; try again")
	}
	defer dp.traces.one.Unlock()
	traced, err := a.Wait(ctx)
	return traced, errors.Join(err, a.Close())
}

func (t *traces) takeArrival(e Expected) *arrival {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.arrival
	if a == nil || a.expected != e {
		return nil
	}
	t.arrival = nil
	a.expiry.Stop()
	return a
}
