package dataplane

import (
	"net/netip"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/tamper"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// addressWait is how long new addresses of an interface that the host created are accepted. After that the
// container cannot add sources.
const addressWait = time.Second

// announcedInterfaces returns the interfaces that an ADD announced.
func announcedInterfaces(r store.Workload) []store.Interface {
	return slices.DeleteFunc(slices.Clone(r.Interfaces), func(i store.Interface) bool { return i.Found })
}

// adoptDiscovered adds interfaces created by the host to the record, so that they are guarded, and removes deleted ones.
// A later ADD overrides them. During addressWait after its discovery, an interface may gain addresses that no other
// workload owns. found are the discovered interfaces, and own are the announced ones as the kernel has them now.
func (w *workload) adoptDiscovered(g *nsHandle, before store.Workload, found, own []store.Interface) (changed bool) {
	// If no ADD has announced an interface, a discovered one is the container's first network and counts as announced.
	// Podman causes this for containers with a user namespace, whose network it creates after the ADD.
	first := len(announcedInterfaces(before)) == 0
	r := before
	r.Interfaces = w.mergeDiscoveredInterfaces(before, found, w.renewed(own), first)
	same := func(a, b store.Interface) bool {
		return tamper.SameInterface(a, b) && slices.Equal(a.Formed, b.Formed)
	}
	if slices.EqualFunc(before.Interfaces, r.Interfaces, same) {
		return false
	}
	if !w.dp.attaching.TryLock() { // an ADD or DEL is changing the record, and may be waiting for this goroutine
		g.relocate = true
		return false
	}
	defer w.dp.attaching.Unlock()
	if !slices.EqualFunc(w.Record().Interfaces, before.Interfaces, same) {
		g.relocate = true
		return false
	}
	if err := w.dp.records.keep(r); err != nil {
		w.log.Warn("interface not stored", "err", err)
	}
	w.replace(r)
	w.dp.announce(w)
	if first {
		w.dp.ReconcilePeers("network of " + w.String())
	}
	return true
}

// mergeDiscoveredInterfaces adds discovered interfaces to the announced ones. first is set if the container has no
// other network.
func (w *workload) mergeDiscoveredInterfaces(before store.Workload, found, announced []store.Interface, first bool) []store.Interface {
	view := w.dp.index.View()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.found == nil {
		w.found = map[string]time.Time{}
	}
	out := announced
	for _, f := range found {
		if len(out) >= MaxInterfaces || hasInterface(w.record, f.Name, false) {
			continue
		}
		if w.found[f.Name].IsZero() {
			w.found[f.Name] = time.Now()
		}
		f.Addrs = slices.DeleteFunc(f.Addrs, func(a netip.Addr) bool { return ownedByOther(view, w.id, a) })
		old := slices.IndexFunc(before.Interfaces, func(i store.Interface) bool {
			return i.Found && i.Name == f.Name && i.HostIndex == f.HostIndex
		})
		if old >= 0 && time.Since(w.found[f.Name]) >= addressWait {
			f = before.Interfaces[old]
		}
		countsAsAnnounced := first && len(f.Addrs) > 0 // see adoptDiscovered
		f.Found = !countsAsAnnounced
		out = append(out, f)
	}
	for name := range w.found {
		if !hasInterface(store.Workload{Interfaces: out}, name, true) {
			delete(w.found, name)
		}
	}
	return out
}

// hasInterface reports whether the workload has an interface of a name, found or announced.
func hasInterface(r store.Workload, name string, found bool) bool {
	return slices.ContainsFunc(r.Interfaces, func(i store.Interface) bool { return i.Name == name && i.Found == found })
}

// NoteRewired records that the engine has changed the networks of a container, which may be undone before it is inspected.
func (dp *Manager) NoteRewired(id string) {
	if w := dp.lookup(id); w != nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.rewired = time.Now()
	}
}
