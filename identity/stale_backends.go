package identity

import (
	"maps"
	"net/netip"
	"slices"
	"time"
)

// The Service proxy follows the EndpointSlices, which follow the Pod objects. It can therefore send connections to the
// address of a former backend when another pod already has it. That is usual after the nodes of a cluster restart.

const (
	// staleFor is how long a proxy may still use the address of a former backend. It usually takes seconds, but after a
	// restart of the control plane the EndpointSlices also wait for a leader election.
	staleFor = 2 * time.Minute
	// maxReused limits the addresses that are tracked. Further ones are counted as refused.
	maxReused = 16_384
)

// StaleBackend is the address of a recent backend of a Service port that now belongs to a workload outside the Service.
type StaleBackend struct {
	Service VIPKey
	Addr    netip.Addr
	Former  Backend
}

// StaleBackends returns the stale backends of all Services, sorted by address. The caller must not modify them.
func (v *View) StaleBackends() []StaleBackend { return v.stale }

// FormerBackend returns the workload that a proxy probably meant to reach with a connection to an address and port. It
// returns nil unless they are those of a stale backend.
func (v *View) FormerBackend(a netip.Addr, protocol Protocol, port uint16) *Workload {
	from, _ := slices.BinarySearchFunc(v.stale, a, func(s StaleBackend, a netip.Addr) int { return s.Addr.Compare(a) })
	for _, s := range v.stale[from:] {
		if s.Addr != a {
			break
		}
		if s.Service.Protocol == protocol && s.Former.Port == port {
			return s.Former.Workload
		}
	}
	return nil
}

// ExpireStaleBackends forgets the former backends that no proxy uses any more, and reports whether the view changed.
// Call it periodically.
func (ix *Index) ExpireStaleBackends() bool {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	before := len(ix.reused)
	maps.DeleteFunc(ix.reused, func(a netip.Addr, _ bool) bool { return len(ix.predecessorsLocked(a)) == 0 })
	if len(ix.reused) == before {
		return false
	}
	ix.pending.reused = true
	ix.changedLocked()
	return true
}

// noteOwnerLocked records that the owner of an address has changed.
func (ix *Index) noteOwnerLocked(a netip.Addr) {
	switch {
	case ix.reused[a]: // already tracked, but its stale backends may change
	case len(ix.predecessorsLocked(a)) == 0:
		return
	case len(ix.reused) >= maxReused:
		ix.refused++
		return
	default:
		mark(&ix.reused, a)
	}
	ix.pending.reused = true
}

// predecessorsLocked returns the recent owners of an address that are other pods than its current owner.
func (ix *Index) predecessorsLocked(a netip.Addr) (out []*Workload) {
	owner := ix.owners[a].record
	if owner == nil {
		return nil
	}
	for _, t := range ix.past.of(a) {
		w := t.workload
		otherPod := owner.name() != spaceName{w.Namespace, w.Name}
		if otherPod && ix.now().Sub(t.until) < staleFor {
			out = append(out, w)
		}
	}
	return out
}

// updateStaleLocked finds the stale backends of v, and records in d the Service ports and workloads that they concern.
func (ix *Index) updateStaleLocked(v *View, d *Delta) {
	before := v.stale
	v.stale = nil
	for _, a := range slices.SortedFunc(maps.Keys(ix.reused), netip.Addr.Compare) {
		for _, former := range ix.predecessorsLocked(a) {
			v.stale = ix.serviceTable.appendStale(v.stale, a, former, v.Owner(a))
		}
	}
	count := map[StaleBackend]int{} // ends positive for an added stale backend, negative for a removed one, and otherwise zero
	for _, s := range before {
		count[s]--
	}
	for _, s := range v.stale {
		count[s]++
	}
	for s, n := range count {
		if n == 0 {
			continue
		}
		d.VIPs = append(d.VIPs, s.Service)
		if e := v.EmptyPort(s.Service); e != nil {
			d.EmptyPorts = append(d.EmptyPorts, e)
		}
		if owner := v.Owner(s.Addr); owner != nil {
			d.Backends = append(d.Backends, owner)
		}
	}
	d.VIPs = sortedVIPs(d.VIPs)
}

// appendStale appends the ports of the Services that selected the former owner of an address and do not select the
// current one.
func (t *serviceTable) appendStale(out []StaleBackend, a netip.Addr, former, owner *Workload) []StaleBackend {
	for _, s := range t.selecting(former) {
		if owner == nil || s.Selects(owner) {
			continue
		}
		for _, port := range t.ports(s) {
			if port.key.Addr.Is4() != a.Is4() {
				continue
			}
			for _, b := range port.backends([]*Workload{former}, a.Is4()) {
				out = append(out, StaleBackend{port.key, a, b})
			}
		}
	}
	return out
}
