package identity

import (
	"net/netip"
	"slices"
	"time"
)

const (
	// formerRetention is how long the former owner of an address is kept once there are more than
	// minFormer of them. Clients stop calling an ended pod within minutes.
	formerRetention = time.Hour
	minFormer       = 1024
	// spareInterned is how far the number of interned label sets may exceed the number of workloads before Trim clears
	// the tables.
	spareInterned = 256
)

// Forget removes services from the remembered ones, except for those that have a workload.
func (ix *Index) Forget(services []Service) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	ix.registry.forget(services, ix.living())
}

// Trim releases the old owners of addresses and the labels of ended workloads. Call it periodically.
func (ix *Index) Trim(now time.Time) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	ix.past.expire(now.Add(-formerRetention))
	if len(ix.interned.labels) > len(ix.records)+spareInterned {
		ix.interned = newInterned() // workloads keep their references to the old labels
	}
}

func (m *registry) forget(services []Service, living map[Service]bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range services {
		if !living[s] && m.spaces[s.Namespace][s.Name] != nil {
			m.deleteLocked(s)
		}
	}
}

func (m *registry) deleteLocked(s Service) {
	m.unindexTemplateLocked(m.spaces[s.Namespace][s.Name])
	m.unindexStemLocked(m.spaces[s.Namespace][s.Name])
	delete(m.spaces[s.Namespace], s.Name)
	if len(m.spaces[s.Namespace]) == 0 {
		delete(m.spaces, s.Namespace)
	}
	m.dirty[s] = true
	m.owned.Delete(s)
	m.size--
}

// expire removes the ownerships that ended before the given time, but always keeps the newest minFormer ownerships.
func (h *formerOwners) expire(before time.Time) {
	if h.added <= minFormer {
		return
	}
	expired := func(o ownership) bool { return o.until.Before(before) && o.serial+minFormer <= h.added }
	addrs := h.order[h.head:]
	for _, a := range addrs {
		h.former[a] = slices.DeleteFunc(h.former[a], expired)
		if len(h.former[a]) == 0 {
			delete(h.former, a)
		}
	}
	h.order = slices.DeleteFunc(addrs, func(a netip.Addr) bool { return len(h.former[a]) == 0 })
	h.head = 0
}
