package policy

import (
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// port finds the rules that depend on the backends of a Service port. It also finds the rules that match the Service's
// address, which apply if the port has no backends.
func (f *finder) port(key identity.VIPKey) {
	f.addressBehind(key.Addr)
	// The Service port takes precedence over a node port with the same address and number.
	if slices.Contains(f.view.NodePortsAt(key.Addr), key) {
		f.egress = true
	}
	f.markRules(f.toHosts)
	var last *identity.Workload // the latest backend whose labels were matched against the rules
	for _, b := range f.view.Backends(key) {
		w := b.Workload
		f.ids[w.ID] = true
		isReplica := last != nil && !w.HostNetwork && last.Namespace == w.Namespace && last.SameLabels(w)
		if isReplica {
			f.addressesBehind(w)
			continue // replicas match the same selectors
		}
		f.behind(w)
		last = w
	}
}

// behind marks the egress rules that match w, a current or former backend of a Service. w may be nil.
func (f *finder) behind(w *identity.Workload) {
	if w == nil {
		return
	}
	f.addressesBehind(w)
	f.markEgressTo(w)
	if w.HostNetwork { // a host-network backend is matched by its address, which another workload may own
		for _, a := range w.Addrs {
			if owner := f.view.Owner(a); owner != nil {
				f.ids[owner.ID] = true // the owner can reach itself through the Service
				f.markEgressTo(owner)
			}
		}
	}
}

// markEgressTo marks the egress rules that select a workload.
func (f *finder) markEgressTo(w *identity.Workload) {
	f.eachSelectorPeer(w, func(x link) {
		if x.dir == Egress && x.peer.matchesWorkload(w) {
			f.markRuleFor(x, w)
		}
	})
	for _, x := range f.served[w.Namespace] {
		if x.dir == Egress && f.serves(x.peer.service, w) {
			f.markRule(x)
		}
	}
}

func (f *finder) addressesBehind(w *identity.Workload) {
	for _, a := range w.Addrs {
		f.addressBehind(a)
	}
}

// addressBehind finds the egress rules that match the address of a Service or backend.
func (f *finder) addressBehind(a netip.Addr) {
	f.eachBlockAround(f.view, a, f.markRule)
	f.markRules(f.endpointsAt(a))
	if !f.view.NoDNS && f.view.IsKnownResolver(a) {
		f.egress = true // the built-in rule for DNS applies to all isolated workloads
	}
}
