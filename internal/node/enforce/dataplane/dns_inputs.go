package dataplane

import (
	"net/netip"
	"slices"
	"sync"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// dnsInputs are the facts about DNS that the rules of a workload depend on whatever its policies say. The incremental
// updates of policy do not cover them.
type dnsInputs struct {
	backends []netip.AddrPort // the pods and target ports behind its resolvers, sorted
	internal []string         // see [identity.View.InternalNames]
}

func (dp *Manager) dnsInputs(view *identity.View, me *identity.Workload) dnsInputs {
	return dnsInputs{backends: dp.changes.resolvers.of(view, me), internal: view.InternalNames(me)}
}

// takeDNSInputs returns the inputs for a reconcile, and records them for [workload.hasOtherDNS].
func (w *workload) takeDNSInputs(view *identity.View, me *identity.Workload) dnsInputs {
	in := w.dp.dnsInputs(view, me)
	w.dns.Store(&in)
	if latest := w.dp.index.View(); latest != view && w.hasOtherDNS(latest, me) {
		w.schedule("resolvers") // the change came before the record, so it may have missed this workload
	}
	return in
}

// hasOtherDNS reports whether the latest reconcile had other inputs than a view has.
func (w *workload) hasOtherDNS(view *identity.View, me *identity.Workload) bool {
	was := w.dns.Load()
	if was == nil {
		return false
	}
	is := w.dp.dnsInputs(view, me)
	return !slices.Equal(was.backends, is.backends) || !slices.Equal(was.internal, is.internal)
}

// backendCache has the backends of resolvers in one view. Every identity change compares them for all local workloads,
// which mostly have the same resolvers, and a cluster may have a DNS pod on each node.
type backendCache struct {
	mu         sync.Mutex
	generation uint64
	lists      []resolverBackends // at most one for each local workload
}

type resolverBackends struct {
	resolvers []netip.Addr
	backends  []netip.AddrPort
}

// of returns the sorted backends of a local workload's resolvers. Callers must not modify them.
func (c *backendCache) of(view *identity.View, me *identity.Workload) (backends []netip.AddrPort) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.generation != view.Generation {
		c.generation, c.lists = view.Generation, c.lists[:0]
	}
	for _, l := range c.lists {
		if slices.Equal(l.resolvers, me.Resolvers) {
			return l.backends
		}
	}

	for _, b := range view.ResolverBackends(me) {
		backends = append(backends, netip.AddrPortFrom(b.Addr, b.Port))
	}
	slices.SortFunc(backends, netip.AddrPort.Compare)
	backends = slices.Compact(backends)
	c.lists = append(c.lists, resolverBackends{me.Resolvers, backends})
	return backends
}
