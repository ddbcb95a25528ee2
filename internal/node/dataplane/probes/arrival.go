package probes

import (
	"context"
	"errors"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/firewall"
)

// arrivalKept limits how long this node listens for a probe whose sender does not ask for the result.
const arrivalKept = 20 * time.Second

// Expected announces a probe of another node.
type Expected struct {
	firewall.Probe
	ClientPort uint16
	Workload   string // namespace/name of the server; empty if the probe goes to a Service address and is not traced here
}

// arrival is the running trace of an expected probe. It holds Tracer.one until it is closed.
type arrival struct {
	*firewall.Arrival
	expected Expected
	expiry   *time.Timer
}

// Expect starts to trace the probe of another node in the namespace of its server.
func (t *Tracer) Expect(to *firewall.Namespace, e Expected) error {
	if !t.one.TryLock() { // waiting would block two nodes that trace toward each other
		return api.Errorf(api.NotReady, "another trace is running there; try again")
	}
	opened, err := firewall.OpenArrival(to, e.Probe, e.ClientPort)
	if err != nil {
		t.one.Unlock()
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.arrival = &arrival{opened, e, time.AfterFunc(arrivalKept, func() {
		if a := t.takeArrival(e); a != nil {
			defer t.one.Unlock()
			_ = a.Close() // the tables also end with their socket
		}
	})}
	return nil
}

// Arrival ends the trace that Expect started, and returns its result.
func (t *Tracer) Arrival(ctx context.Context, e Expected) (firewall.Traced, error) {
	a := t.takeArrival(e)
	if a == nil {
		return firewall.Traced{}, api.Errorf(api.NotFound, "it no longer listens for the packet; try again")
	}
	defer t.one.Unlock()
	traced, err := a.Wait(ctx)
	return traced, errors.Join(err, a.Close())
}

func (t *Tracer) takeArrival(e Expected) *arrival {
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
