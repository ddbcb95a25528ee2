package dataplane

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
)

// UnannouncedWait is how long an interface created by the host may wait for its ADD, because a runtime creates it
// first. It is guarded meanwhile.
const UnannouncedWait = 3 * time.Second

// addressWait is how long new addresses of such an interface are accepted. After that the container cannot add
// sources.
const addressWait = time.Second

// unannounced is an event about an interface that the host made, with what the workload had when it came.
type unannounced struct {
	firewall.Event
	had []store.Interface
}

// explained reports whether an ADD announced the interface or address of an event.
func (w *workload) explained(e firewall.Event) bool {
	if w.byRuntime(e) || w.followed(e) {
		return true
	}
	if !(e.Kind == firewall.EventLink && e.Came || e.Kind == firewall.EventAddress) {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, i := range w.record.Interfaces {
		if p := w.places[i.Name]; !i.Found && !p.absent && p.index == e.Index && e.Index != 0 {
			return e.Kind == firewall.EventLink && p.name == i.Name || slices.Contains(i.Addrs, e.Addr)
		}
	}
	return false
}

// byRuntime reports whether an event is part of a network change by the runtime. New interfaces and addresses are
// still inspected.
func (w *workload) byRuntime(e firewall.Event) bool {
	settings := e.Kind == firewall.EventSysctl && e.Index != 0 && byEngine(w.Record()) // no ADD waits for them
	if e.Kind != firewall.EventRoute && e.Kind != firewall.EventLink && e.Kind != firewall.EventAddress && !settings || e.Came && e.Kind != firewall.EventRoute {
		return false
	}
	if w.leaving.Load() > 0 {
		return true
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return !w.rewired.IsZero() && e.Time.Sub(w.rewired).Abs() < UnannouncedWait
}

// isUnannounced defers an event that may precede an ADD or DEL, and reports whether it did.
func (w *workload) isUnannounced(g *nsHandle, e firewall.Event, byEngine bool) bool {
	if !byEngine &&
		(e.Kind != firewall.EventLink && e.Kind != firewall.EventAddress && e.Kind != firewall.EventRoute || !w.fromHost(e.Index)) {
		return false
	}
	if len(g.unannounced) < tamperQueue {
		g.unannounced = append(g.unannounced, unannounced{e, w.announced()})
	}
	return true
}

// gone reports whether an event is about an interface that is not in the namespace any more.
func (s *watchEvents) gone(e firewall.Event) bool {
	return e.Index != 0 && !slices.Contains(s.links, e.Index)
}

// fromHost reports whether the host recently created an interface whose ADD may still arrive.
func (w *workload) fromHost(index int) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, i := range w.record.Interfaces {
		if p := w.places[i.Name]; i.Found && p.index == index && time.Since(w.found[i.Name]) < UnannouncedWait {
			return true
		}
	}
	return false
}

// announced returns the interfaces that an ADD announced.
func (w *workload) announced() []store.Interface { return announcedInterfaces(w.Record()) }

// announcedInterfaces returns the interfaces that an ADD announced.
func announcedInterfaces(r store.Workload) []store.Interface {
	return slices.DeleteFunc(slices.Clone(r.Interfaces), func(i store.Interface) bool { return i.Found })
}

// alertUnannounced raises alerts for deferred events that no ADD or DEL explained in time.
func (w *workload) alertUnannounced(g *nsHandle) {
	for len(g.unannounced) > 0 && time.Since(g.unannounced[0].Time) >= UnannouncedWait {
		n := g.unannounced[0]
		g.unannounced = g.unannounced[1:]
		if n.Came && g.events.gone(n.Event) { // the host has taken it away again
			continue
		}
		if slices.EqualFunc(n.had, w.announced(), func(a, b store.Interface) bool { return a.Name == b.Name && sameInterface(a, b) }) {
			w.tampered(n.Event, true)
		}
	}
}

// adoptDiscovered adds interfaces created by the host to the record, so that they are guarded, and removes deleted ones.
// A later ADD overrides them. Unowned addresses are accepted within addressWait.
func (w *workload) adoptDiscovered(g *nsHandle, before store.Workload, found, own []store.Interface) (changed bool) {
	first := len(announcedInterfaces(before)) == 0 // Podman creates the network of a container with a user namespace after the ADD
	r := before
	r.Interfaces = w.mergeDiscoveredInterfaces(before, found, w.renewed(own), first)
	same := func(a, b store.Interface) bool {
		return a.Name == b.Name && sameInterface(a, b) && slices.Equal(a.Formed, b.Formed)
	}
	if slices.EqualFunc(before.Interfaces, r.Interfaces, same) {
		return false
	}
	if !w.dp.attaching.TryLock() { // an ADD or DEL changes the record, too, and may be waiting for us
		g.events.again = true
		return false
	}
	defer w.dp.attaching.Unlock()
	if !slices.EqualFunc(w.Record().Interfaces, before.Interfaces, same) {
		g.events.again = true
		return false
	}
	if err := w.dp.keep(r); err != nil {
		w.log.Warn("interface not stored", "err", err)
	}
	w.mu.Lock()
	w.formed = time.Now()
	w.mu.Unlock()
	w.replace(r)
	w.dp.announce(w)
	if first {
		w.dp.ReconcilePeers("network of " + w.String())
	}
	return true
}

// mergeDiscoveredInterfaces adds found interfaces to the announced ones. first: the container has no other network.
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
		f.Addrs = slices.DeleteFunc(f.Addrs, func(a netip.Addr) bool {
			owner := view.Owner(a)
			return owner != nil && owner.ID != w.id
		})
		if old := slices.IndexFunc(before.Interfaces, func(i store.Interface) bool { return i.Found && i.Name == f.Name && i.HostIndex == f.HostIndex }); old >= 0 &&
			time.Since(w.found[f.Name]) >= addressWait {
			f = before.Interfaces[old]
		}
		f.Found = !first || len(f.Addrs) == 0
		out = append(out, f)
	}
	maps.DeleteFunc(w.found, func(name string, _ time.Time) bool { return !hasInterface(store.Workload{Interfaces: out}, name, true) })
	return out
}

// hasInterface reports whether the workload has an interface of a name, found or announced.
func hasInterface(r store.Workload, name string, found bool) bool {
	return slices.ContainsFunc(r.Interfaces, func(i store.Interface) bool { return i.Name == name && i.Found == found })
}

// dockerTables are the tables in which Docker redirects 127.0.0.11 to its resolver, inside the container.
var dockerTables = []string{"ip nat", "ip6 nat", "ip docker-dns"}

// byEngine reports whether the engine of a container calls no CNI plugin. Such an engine changes interfaces without
// announcing it first.
func byEngine(r store.Workload) bool {
	return !slices.ContainsFunc(r.Interfaces, func(i store.Interface) bool { return i.Network != "" })
}

// changesNetworks reports whether an event may come from an engine connecting or disconnecting a network, and if so
// has the engine queried.
func (w *workload) changesNetworks(g *nsHandle, e firewall.Event) bool {
	may := false
	switch e.Kind {
	case firewall.EventLink, firewall.EventAddress, firewall.EventRoute:
		may = !e.Came || w.fromHost(e.Index) || g.events.gone(e)
	case firewall.EventSysctl:
		may = e.Index != 0
	case firewall.EventNftables:
		may = slices.Contains(dockerTables, e.Table)
	}
	if !may || !byEngine(w.Record()) {
		return false
	}
	if w.rewirings.Add(1) == 1 {
		w.dp.Go(func() {
			for n := int32(1); ; n = w.rewirings.Load() {
				w.dp.hooks.NetworksChanged(w.ctx, w)
				if w.ctx.Err() != nil || w.rewirings.CompareAndSwap(n, 0) {
					return // else there was more meanwhile
				}
			}
		})
	}
	return true
}
