package helddenial

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/portset"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// rule names a held denial in place of a policy's rule.
const rule = "denied at the other end"

// withDenials adds held denials to the sides of a workload.
func withDenials(sides policy.Sides, view *identity.View, held []Denial) policy.Sides {
	entries := map[policy.Direction][]policy.Entry{}
	heldBackends := map[identity.VIPKey][]netip.AddrPort{}
	for _, d := range held {
		entries[d.direction()] = append(entries[d.direction()], state.EntriesOf(d.Addr, d.Ports, rule)...)
		if !d.Outgoing {
			continue
		}
		for key, port := range state.ServicePorts(view, d.Addr) {
			backend := netip.AddrPortFrom(d.Addr, port)
			if key.Addr.Is4() == d.Addr.Is4() && d.Ports.Contains(portset.At(key.Protocol, port)) && !slices.Contains(heldBackends[key], backend) {
				heldBackends[key] = append(heldBackends[key], backend)
			}
		}
	}

	// A Service port stays denied if all of its backends do. Otherwise the node drops the calls that reach those.
	byAddress := func(a, b identity.VIPKey) int {
		return cmp.Or(a.Addr.Compare(b.Addr), cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.Port, b.Port))
	}
	backends := slices.Clip(sides.Egress.DeniedBackends)
	for _, key := range slices.SortedFunc(maps.Keys(heldBackends), byAddress) {
		if len(heldBackends[key]) == len(view.Backends(key)) {
			entries[policy.Egress] = append(entries[policy.Egress], state.EntriesOf(key.Addr, portset.Range(key.Protocol, key.Port, key.Port), rule)...)
			continue
		}
		for _, b := range heldBackends[key] {
			backends = append(backends, policy.DeniedBackend{Service: key, Backend: b})
		}
	}
	sides.Egress.DeniedBackends = backends

	for dir, list := range entries {
		side := &sides.Ingress
		if dir == policy.Egress {
			side = &sides.Egress
		}
		side.Denied = policy.ListOf(append(list, side.Denied.Slice()...)...)
	}
	return sides
}
