package dataplane

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// The kernel uses an address as soon as it has formed it, and the guard drops those frames until the daemon has added the
// address. That can take arbitrarily long, so such a frame is recognized by the kernel's addresses, and not by its age.

const (
	// formedWait is how long a frame from an unknown IPv6 address waits. Usually the guard has the address by then.
	// Otherwise the frames of that time share one query of the kernel.
	formedWait = time.Second
	// logLag is how much later than its frame a record may be dated. Without a timestamp of the kernel, it has the time
	// at which it was read.
	logLag = 4 * time.Second
	// forgetSources is how long after its admission an address that is gone is remembered, for the frames that still wait.
	forgetSources = time.Minute
)

// source is the sender of a frame.
type source struct {
	mac  string
	addr netip.Addr
}

// formedSources tracks when the guard of a workload admitted its IPv6 addresses. The zero value is ready for use.
type formedSources struct {
	mu       sync.Mutex
	admitted map[source]time.Time

	querying sync.Mutex // guards the fields below, and is held during a query
	queried  time.Time
	inKernel []store.Interface
}

// admit records that the active rules have the addresses of some interfaces.
func (f *formedSources) admit(active []firewall.Interface, now time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	current := map[source]bool{}
	for _, i := range active {
		for _, a := range i.Addrs {
			s := source{i.MAC.String(), a}
			current[s] = true
			if a.Is6() && f.admitted[s].IsZero() {
				if f.admitted == nil {
					f.admitted = map[source]time.Time{}
				}
				f.admitted[s] = now
			}
		}
	}

	// A container can have its kernel form any number of addresses, one after another.
	isFull := len(f.admitted) > len(current)+maxFormed
	maps.DeleteFunc(f.admitted, func(s source, at time.Time) bool { return !current[s] && (isFull || now.Sub(at) > forgetSources) })
}

// precedesAdmission reports whether a frame is from an address that the kernel formed, and that the guard did not have
// yet. query reads the interfaces from the kernel.
func (f *formedSources) precedesAdmission(r flow.Record, query func() []store.Interface) bool {
	s := source{net.HardwareAddr(r.SourceMAC[:]).String(), r.Client}
	f.mu.Lock()
	at, admitted := f.admitted[s]
	f.mu.Unlock()
	if admitted {
		return r.Time.Before(at.Add(logLag))
	}

	f.querying.Lock()
	defer f.querying.Unlock()
	if !f.queried.After(r.Time) {
		f.queried = time.Now()
		f.inKernel = query()
	}
	return slices.ContainsFunc(f.inKernel, func(i store.Interface) bool { return i.MAC == s.mac && slices.Contains(i.Formed, s.addr) })
}

// awaitAddress reports a forged frame unless its source turns out to be a new kernel-generated address.
func (dp *Manager) awaitAddress(ctx context.Context, w *workload, r flow.Record) {
	query := func() []store.Interface {
		inside, _ := listInside(w.Record(), nil) // if the namespace cannot be read, only the record counts
		if inside.announced == nil {
			return w.Record().Interfaces
		}
		return w.renewed(inside.announced)
	}
	dp.Go(func() {
		routine.Sleep(ctx, formedWait)
		if w.wasAssigned(r.Client) || !w.formed.precedesAdmission(r, query) {
			dp.Report(w.id, r)
		}
	})
}

// wasAssigned reports whether the runtime gave an address to the workload, so that the guard had it from the start.
func (w *workload) wasAssigned(a netip.Addr) bool {
	return slices.ContainsFunc(w.Record().Interfaces, func(i store.Interface) bool { return slices.Contains(i.Addrs, a) })
}
