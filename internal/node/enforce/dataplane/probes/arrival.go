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

// arrival is the running trace of an expected probe. It holds Tracer.tracing until it is closed.
type arrival struct {
	*firewall.Arrival
	at       *Endpoint
	expected Expected
	expiry   *time.Timer
}

// Expect starts to trace the probe of another node at this workload. [Tracer.Arrival] returns the result.
func (e *Endpoint) Expect(x Expected) error {
	t := e.tracer
	to, err := e.namespace()
	if err != nil {
		return err
	}
	if !t.tracing.TryLock() { // waiting would block two nodes that trace toward each other
		return api.Errorf(api.NotReady, "another trace is running there; try again")
	}
	opened, err := firewall.OpenArrival(to, x.Probe, x.ClientPort)
	if err != nil {
		t.tracing.Unlock()
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	expire := func() { t.abandon(func(a *arrival) bool { return a.expected == x }) }
	t.arrival = &arrival{Arrival: opened, at: e, expected: x, expiry: time.AfterFunc(arrivalKept, expire)}
	return nil
}

// abandon ends the running arrival without a result, if it matches.
func (t *Tracer) abandon(match func(*arrival) bool) {
	if a := t.takeArrival(match); a != nil {
		defer t.tracing.Unlock()
		_ = a.Close() // the tables also end with their socket
	}
}

// Arrival ends the trace that Expect started, and returns its result.
func (t *Tracer) Arrival(ctx context.Context, e Expected) (firewall.Traced, error) {
	a := t.takeArrival(func(a *arrival) bool { return a.expected == e })
	if a == nil {
		return firewall.Traced{}, api.Errorf(api.NotFound, "it no longer listens for the packet; try again")
	}
	defer t.tracing.Unlock()
	traced, err := a.Wait(ctx)
	return traced, errors.Join(err, a.Close())
}

func (t *Tracer) takeArrival(match func(*arrival) bool) *arrival {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.arrival
	if a == nil || !match(a) {
		return nil
	}
	t.arrival = nil
	a.expiry.Stop()
	return a
}
